@echo off
rem Runs the first binary that exists: OTTLA_BINARY, the one beside this file or in bin, Cargo's release build, or its
rem debug build.
rem Arguments and paths stay outside parenthesized blocks, which a closing parenthesis in them would end.
setlocal EnableExtensions DisableDelayedExpansion
rem Tools behave as Apache's do, for scripts that depend on it.
if not defined OTTLA_TOOLS set "OTTLA_TOOLS=apache"

set "binary="
if defined OTTLA_BINARY set "binary=%OTTLA_BINARY:"=%"
if defined binary if exist "%binary%" goto run
set "binary=%~dp0ottla.exe"
if exist "%binary%" goto run
set "binary=%~dp0..\ottla.exe"
if exist "%binary%" goto run

for %%D in ("%~dp0..\..") do set "root=%%~fD"
set "target=%root%\target"
if defined CARGO_TARGET_DIR for %%D in ("%CARGO_TARGET_DIR%") do set "target=%%~fD"
set "binary=%target%\release\ottla.exe"
if exist "%binary%" goto run
set "binary=%root%\target\release\ottla.exe"
if exist "%binary%" goto run
set "binary=%target%\debug\ottla.exe"
if exist "%binary%" goto run
set "binary=%root%\target\debug\ottla.exe"
if exist "%binary%" goto run
echo error: the ottla binary is not built 1>&2
echo   hint: run `cargo build` in "%root%" 1>&2
exit /b 1

:run
"%binary%" %*
exit /b %ERRORLEVEL%
