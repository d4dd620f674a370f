export PYTHONPATH = client/python
export MYPYPATH = client/python

all: @CODE@
	mypy --strict main.py

run: @CODE@
	python3 main.py
