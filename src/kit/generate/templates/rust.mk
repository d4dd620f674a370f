all: @CODE@
	cargo build --target-dir target

run: all
	target/debug/main
