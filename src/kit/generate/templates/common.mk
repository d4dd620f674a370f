
# The code follows the models.
@CODE@: FORCE
	@test -e $@ && test -z "$$(find @FOLDER@ -newer $@ '(' -type d -o -name '*.yang' -o -name quorate.toml ')')" || \
		quorate models generate @FOLDER@ @FLAGS@

test: all
	pytest

.PHONY: all run test FORCE
