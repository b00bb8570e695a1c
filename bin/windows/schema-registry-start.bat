@echo off
"%~dp0ottla-run.bat" registry %*
