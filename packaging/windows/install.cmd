@echo off
rem Installs the plugin and kraftshark: double-click this file. To remove them, run: install.cmd -Uninstall
if not exist "%~dp0install.ps1" (
    echo Extract all files of the zip first, then start install.cmd in the new folder.
    pause
    exit /b 1
)
powershell -NoProfile -ExecutionPolicy Bypass -File "%~dp0install.ps1" %*
set result=%errorlevel%
pause
exit /b %result%
