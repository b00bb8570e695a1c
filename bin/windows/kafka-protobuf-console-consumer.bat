@echo off
"%~dp0ottla-run.bat" protobuf-console-consumer %*
