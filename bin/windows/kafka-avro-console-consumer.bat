@echo off
"%~dp0ottla-run.bat" avro-console-consumer %*
