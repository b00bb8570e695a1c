@echo off
"%~dp0ottla-run.bat" json-schema-console-producer %*
