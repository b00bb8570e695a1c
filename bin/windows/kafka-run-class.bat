@echo off
"%~dp0ottla-run.bat" run-class %*
