@echo off
"%~dp0ottla-run.bat" streams-application-reset %*
