@echo off
"%~dp0ottla-run.bat" replica-verification %*
