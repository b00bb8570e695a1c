@echo off
"%~dp0ottla-run.bat" cluster-mirrors %*
