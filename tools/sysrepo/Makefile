# Builds and installs quorate-sysrepo with the sysrepo and libyang that pkg-config finds.
PREFIX ?= /usr/local
UNITDIR ?= $(PREFIX)/lib/systemd/system
CFLAGS ?= -O2 -g
PKG_CONFIG ?= pkg-config
LIBRARY = ../clients/c
SOURCES = $(wildcard *.c) $(LIBRARY)/quorate.c

quorate-sysrepo: $(SOURCES) bridge.h $(LIBRARY)/quorate.h
	@$(PKG_CONFIG) --atleast-version=3.3 sysrepo || { \
		found=$$($(PKG_CONFIG) --modversion sysrepo 2>/dev/null); \
		echo "quorate-sysrepo needs sysrepo 3.3 or later, but pkg-config finds $${found:-none}" >&2; exit 1; }
	$(CC) -D_GNU_SOURCE -I$(LIBRARY) $(shell $(PKG_CONFIG) --cflags sysrepo libyang) $(CPPFLAGS) $(CFLAGS) -pthread \
		-o $@ $(SOURCES) $(LDFLAGS) $(shell $(PKG_CONFIG) --libs sysrepo libyang)

install: quorate-sysrepo
	install -d "$(DESTDIR)$(PREFIX)/bin" "$(DESTDIR)$(UNITDIR)"
	install -m 755 quorate-sysrepo "$(DESTDIR)$(PREFIX)/bin"
	sed 's,@PREFIX@,$(PREFIX),' quorate-sysrepo.service.in >"$(DESTDIR)$(UNITDIR)/quorate-sysrepo.service"

clean:
	rm -f quorate-sysrepo

.PHONY: install clean
