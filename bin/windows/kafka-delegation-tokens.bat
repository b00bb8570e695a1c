@echo off
"%~dp0ottla-run.bat" delegation-tokens %*
