# Builds the driver of the example chassis. CLIENT is the folder with the library for C.
CLIENT ?= ../clients/c
CFLAGS ?= -O2 -g -Wall -Wextra -Werror -Wno-unused-parameter
ROUTES = /ietf-routing:routing/control-plane-protocols/control-plane-protocol/static-routes/ietf-ipv4-unicast-routing:ipv4/route

driver: driver.c chassis.c
	$(CC) $(CFLAGS) -I$(CLIENT) $^ $(CLIENT)/quorate.c $(CLIENT)/quorate_typed.c -o $@

chassis.c: quorate.toml example-chassis.yang
	quorate models generate quorate.toml --language c --name chassis \
		--path /ietf-interfaces:interfaces/interface --path $(ROUTES)
