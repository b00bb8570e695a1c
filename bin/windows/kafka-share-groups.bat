@echo off
"%~dp0ottla-run.bat" share-groups %*
