/* Messages, texts and sessions. */
#include "bridge.h"

#include <stdarg.h>
#include <string.h>

enum { SESSION_ATTEMPTS = 100, SESSION_PAUSE_MS = 50 };

static void say_list(const char *format, va_list arguments)
{
    char line[2 * MESSAGE_BYTES];
    vsnprintf(line, sizeof line, format, arguments);

    /* Messages quote data of users, which must not make lines of their own. */
    for (char *at = line; *at; at++)
        if ((unsigned char)*at < ' ')
            *at = ' ';
    fprintf(stderr, "quorate-sysrepo: %s\n", line);
}

void say(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    say_list(format, arguments);
    va_end(arguments);
}

void die(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    say_list(format, arguments);
    va_end(arguments);
    _exit(1);
}

char *formatted(const char *format, ...)
{
    char *text;
    va_list arguments;
    va_start(arguments, format);
    if (vasprintf(&text, format, arguments) < 0)
        die("out of memory");
    va_end(arguments);
    return text;
}

void begin_text(growing_text *text)
{
    text->out = open_memstream(&text->bytes, &text->length);
    if (!text->out)
        die("out of memory");
}

char *end_text(growing_text *text)
{
    if (ferror(text->out) || fclose(text->out))
        die("out of memory");
    return text->bytes;
}

void append(text_list *list, char *text)
{
    list->texts = realloc(list->texts, (list->count + 1) * sizeof *list->texts);
    if (!list->texts || !text)
        die("out of memory");
    list->texts[list->count++] = text;
}

int contains(const text_list *list, const char *text)
{
    for (size_t i = 0; i < list->count; i++)
        if (!strcmp(list->texts[i], text))
            return 1;
    return 0;
}

void free_list(text_list *list)
{
    while (list->count)
        free(list->texts[--list->count]);
    free(list->texts);
    list->texts = NULL;
}

long long now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

sr_session_ctx_t *start_session(sr_datastore_t datastore)
{
    /* sysrepo looks up the account, which fails while an application rewrites /etc/passwd. */
    sr_session_ctx_t *session;
    for (int attempt = 1, result; (result = sr_session_start(bridge.sysrepo, datastore, &session)); attempt++) {
        if (attempt == SESSION_ATTEMPTS && is_stopping())
            die("cannot start a session of sysrepo: %s", sr_strerror(result));
        if (attempt == SESSION_ATTEMPTS) {
            say("cannot start a session of sysrepo, trying again: %s", sr_strerror(result));
            attempt = 0;
        }
        usleep(SESSION_PAUSE_MS * 1000);
    }
    return session;
}

const char *session_error(sr_session_ctx_t *session, int result)
{
    const sr_error_info_t *errors = NULL;
    sr_session_get_error(session, &errors);
    return errors && errors->err_count && errors->err[0].message ? errors->err[0].message : sr_strerror(result);
}
