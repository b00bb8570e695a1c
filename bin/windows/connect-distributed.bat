@echo off
"%~dp0ottla-run.bat" connect-distributed %*
