"""The test runner behind tests/run.sh; see tests/README.md."""
