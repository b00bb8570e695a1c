@echo off
"%~dp0ottla-run.bat" client-metrics %*
