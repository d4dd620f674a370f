//! Prints the functions in C with which an application uses one place of the models.

use super::c::tag;
use super::names::Name;
use super::plan::{Place, Role};
use super::text::emit;

const AGENT: &str = "quorate *agent";
const CALL: &str = "quorate_call *call";
const OPTIONS: &str = "const quorate_options *options";
const COLUMNS: usize = 100;

/// The functions of a place.
pub(super) struct PlaceFunctions<'a> {
    prefix: &'a str,
    place: &'a Place,
    /// The beginning of their names.
    stem: String,
}

struct Function {
    purpose: &'static str,
    signature: String,
    body: String,
}

impl<'a> PlaceFunctions<'a> {
    pub(super) fn new(prefix: &'a str, place: &'a Place) -> Self {
        Self { prefix, place, stem: tag(prefix, &place.name) }
    }

    pub(super) fn declare(&self, code: &mut String) {
        let Self { stem, place, .. } = self;
        emit!(code, "\n/* ---- The {} {} ---- */\n", place.class().to_lowercase(), place.path);

        if place.role != Role::State {
            emit!(code, "{};", self.callback(&format!("typedef int {stem}_callback")));
        }
        if place.role == Role::Configuration {
            emit!(
                code,
                "typedef struct {{\n    {stem}_callback *validate, *prepare, *commit, *abort;"
            );
            emit!(code, "    void *data;\n}} {stem}_callbacks;");
            self.declare_instances(code);
        }
        for Function { purpose, signature, .. } in self.functions() {
            emit!(code, "/* {purpose} */\n{signature};");
        }
    }

    fn declare_instances(&self, code: &mut String) {
        emit!(code, "typedef struct {{\n    size_t count; /* The length of each array. */");
        if self.place.keys.is_some() {
            emit!(code, "    {};", self.keys().0);
        }
        emit!(code, "    {};\n    void *memory;\n}} {}_all;", self.content("values"), self.stem);
    }

    pub(super) fn define(&self, code: &mut String) {
        let Self { prefix, stem, place } = self;
        let mut members = vec![format!("path = \"{}\"", place.path)];
        let mut add_table = |member: &str, record: &Name| {
            members.push(format!("{member} = &{}_type", tag(prefix, record)));
        };
        place.keys.iter().for_each(|keys| add_table("keys", keys));
        add_table("content", &place.content);
        if let Role::Operation { output } = &place.role {
            add_table("output", output);
        }
        members.push(format!("is_list = {}", place.is_list));
        if place.role == Role::Configuration && place.keys.is_some() {
            let steps = Vec::from_iter(place.key_steps.iter().map(usize::to_string));
            members.push(format!("key_steps = (const unsigned[]){{{}}}", steps.join(", ")));
        }

        if place.role != Role::State {
            let parameters = ["quorate_function *function", CALL, "const void *const *data"];
            let indexes = usize::from(place.keys.is_none())..=self.callback_data().len();
            let data: String = indexes.map(|index| format!(", data[{index}]")).collect();

            emit!(code, "\n{}", self.signature("static int", "caller", &parameters));
            emit!(code, "{{\n    return (({stem}_callback *)function)(call{data});\n}}");
            members.push(format!("caller = {stem}_caller"));
        }

        emit!(code, "\nstatic const quorate_place {stem}_place = {{");
        members.iter().for_each(|member| emit!(code, "    .{member},"));
        emit!(code, "}};");
        for Function { signature, body, .. } in self.functions() {
            emit!(code, "\n{signature}\n{{\n    {};\n}}", body.replace('\n', "\n    "));
        }
    }

    /// Returns `head` with the parameters of a callback.
    pub(super) fn callback(&self, head: &str) -> String {
        let mut parameters = vec![CALL.to_owned(), self.keys().0];
        parameters.extend(self.callback_data().iter().map(|name| self.content(name)));
        with_parameters(head, &Vec::from_iter(parameters.iter().map(String::as_str)))
    }

    fn callback_data(&self) -> &'static [&'static str] {
        match self.place.role {
            Role::Configuration => &["before", "after"],
            Role::State => &[],
            Role::Operation { .. } => &["input"],
            Role::Notification => &["event"],
        }
    }

    fn functions(&self) -> Vec<Function> {
        match &self.place.role {
            Role::Configuration => vec![self.follow(), self.read(), self.free()],
            Role::State => self.for_state(),
            Role::Operation { output } => self.for_operation(&tag(self.prefix, output)),
            Role::Notification => self.for_notification(),
        }
    }

    fn follow(&self) -> Function {
        let stem = &self.stem;
        let mut body = "quorate_function *const functions[] = {\n".to_owned();
        for phase in ["validate", "prepare", "commit", "abort"] {
            emit!(body, "    (quorate_function *)callbacks->{phase},");
        }
        body +=
            &format!("}};\nquorate_typed_follow(agent, &{stem}_place, functions, callbacks->data)");

        let callbacks = format!("const {stem}_callbacks *callbacks");
        let signature = self.signature("void", "follow", &[AGENT, &callbacks]);
        Function { purpose: "Registers callbacks, like quorate_entries.", signature, body }
    }

    fn read(&self) -> Function {
        let stem = &self.stem;
        let keys = if self.place.keys.is_some() { "found.keys, " } else { "" };
        Function {
            purpose: "Reads all instances after the change, as a sweep needs them. Returns 0, or fails the call.",
            signature: self.signature("int", "read", &[CALL, &format!("{stem}_all *all")]),
            body: format!(
                "quorate_instances found;\n\
                 int result = quorate_typed_read(call, &{stem}_place, &found);\n\
                 *all = ({stem}_all){{found.count, {keys}found.values, found.memory}};\n\
                 return result"
            ),
        }
    }

    fn free(&self) -> Function {
        Function {
            purpose: "Frees them. Until then, they stay valid.",
            signature: self.signature("void", "free", &[&format!("{}_all *all", self.stem)]),
            body: "quorate_typed_free(all->memory)".to_owned(),
        }
    }

    fn for_state(&self) -> Vec<Function> {
        let place = format!("{}_place", self.stem);
        let expect = format!("quorate_typed_expect(agent, &{place});\n");
        let (keys_parameter, keys) = self.keys();
        let state = self.content("state");
        let (count_parameter, count) =
            if self.place.is_list { ("size_t count", "count") } else { ("", "state != NULL") };

        vec![
            Function {
                purpose: "Registers a provider, which calls the next function for each instance.",
                signature: self.signature(
                    "void",
                    "provide",
                    &[AGENT, "quorate_callback *read", OPTIONS],
                ),
                body: format!("{expect}quorate_provide(agent, {place}.path, read, options)"),
            },
            Function {
                purpose: "Adds an instance to the answer of the provider.",
                signature: self.signature("void", "put", &[CALL, &keys_parameter, &state]),
                body: format!("quorate_typed_put(call, &{place}, {keys}, state)"),
            },
            Function {
                purpose: "Announces that this state will be pushed instead.",
                signature: self.signature("void", "announce", &[AGENT]),
                body: format!("{expect}quorate_state(agent, {place}.path)"),
            },
            Function {
                purpose: "Replaces the state, like quorate_push.",
                signature: self.signature(
                    "int",
                    "push",
                    &[AGENT, &keys_parameter, &state, count_parameter],
                ),
                body: format!("return quorate_typed_push(agent, &{place}, {keys}, state, {count})"),
            },
        ]
    }

    fn for_operation(&self, output: &str) -> Vec<Function> {
        let reply = Function {
            purpose: "Sets the output, inside the callback.",
            signature: self.signature(
                "void",
                "reply",
                &[CALL, &format!("const struct {output} *output")],
            ),
            body: format!("quorate_typed_reply(call, &{output}_type, output)"),
        };
        vec![self.registration("serve"), reply]
    }

    fn for_notification(&self) -> Vec<Function> {
        let place = format!("&{}_place", self.stem);
        let (keys_parameter, keys) = self.keys();
        vec![
            Function {
                purpose: "Lets the agent check at each connect that its models have this type.",
                signature: self.signature("void", "announce", &[AGENT]),
                body: format!("quorate_typed_expect(agent, {place})"),
            },
            Function {
                purpose: "Sends the notification, like quorate_notify.",
                signature: self.signature(
                    "int",
                    "send",
                    &[AGENT, &keys_parameter, &self.content("event")],
                ),
                body: format!("return quorate_typed_send(agent, {place}, {keys}, event, NULL)"),
            },
            Function {
                purpose: "Sends it only to one session, like quorate_notify_session.",
                signature: self.signature(
                    "int",
                    "sendto",
                    &[AGENT, "uint32_t session", &keys_parameter, &self.content("event")],
                ),
                body: format!("return quorate_typed_send(agent, {place}, {keys}, event, &session)"),
            },
            self.registration("receive"),
        ]
    }

    fn registration(&self, verb: &str) -> Function {
        let stem = &self.stem;
        Function {
            purpose: "Registers the callback.",
            signature: self.signature(
                "void",
                verb,
                &[AGENT, &format!("{stem}_callback *callback"), OPTIONS],
            ),
            body: format!(
                "quorate_typed_{verb}(agent, &{stem}_place, (quorate_function *)callback, options)"
            ),
        }
    }

    /// Returns the parameter for the keys, which can be empty, and the argument that passes them on.
    fn keys(&self) -> (String, &'static str) {
        match &self.place.keys {
            Some(keys) => (format!("const struct {} *keys", tag(self.prefix, keys)), "keys"),
            None => (String::new(), "NULL"),
        }
    }

    fn content(&self, name: &str) -> String {
        format!("const struct {} *{name}", tag(self.prefix, &self.place.content))
    }

    fn signature(&self, result: &str, verb: &str, parameters: &[&str]) -> String {
        with_parameters(&format!("{result} {}_{verb}", self.stem), parameters)
    }
}

/// Leaves out the empty parameters.
fn with_parameters(head: &str, parameters: &[&str]) -> String {
    let parameters = Vec::from_iter(parameters.iter().copied().filter(|it| !it.is_empty()));
    let line = format!("{head}({})", parameters.join(", "));
    if line.len() < COLUMNS {
        line
    } else {
        format!("{head}(\n    {})", parameters.join(",\n    "))
    }
}
