"""Runs function/handler.py once, following the conventions of the classic `python3` template."""

import importlib
import os
import sys

sys.path.insert(0, os.getcwd())
result = importlib.import_module("function.handler").handle(sys.stdin.read())
if result is not None:
    print(result)
