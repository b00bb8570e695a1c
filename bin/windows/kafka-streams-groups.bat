@echo off
"%~dp0ottla-run.bat" streams-groups %*
