@echo off
"%~dp0ottla-run.bat" share-consumer-perf-test %*
