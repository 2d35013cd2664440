# Installs the Kafka plugin for the Wireshark of this machine and the command kraftshark, or removes them.
# Double-click install.cmd, or run in a terminal:
#   install.cmd                     install the command, the plugin and its profile for your user
#   install.cmd -Uninstall          remove them
#   install.cmd -Wireshark FOLDER   if Wireshark is not in its usual folder
# It has to work with PowerShell 5.1, which is part of Windows. That reads this file as ASCII.
param([switch]$Uninstall, [string]$Wireshark)
Set-StrictMode -Version 2
$ErrorActionPreference = 'Stop'

function Stop-Here([string]$why) {
    Write-Host "`nerror: $why" -ForegroundColor Red
    exit 1
}

# tshark belongs to Wireshark, and tells where it looks for plugins.
function Find-Tshark {
    $folders = if ($Wireshark) { @($Wireshark) } else {
        Get-ItemProperty 'HKLM:\SOFTWARE\Microsoft\Windows\CurrentVersion\App Paths\Wireshark.exe' -ErrorAction SilentlyContinue |
            Select-Object -ExpandProperty Path -ErrorAction SilentlyContinue
        if ($env:ProgramFiles) { Join-Path $env:ProgramFiles 'Wireshark' }
        $env:PATH -split [IO.Path]::PathSeparator
    }
    foreach ($folder in $folders | Where-Object { $_ }) {
        $program = Join-Path $folder.Trim('"') 'tshark.exe'
        if (Test-Path -LiteralPath $program -PathType Leaf) { return $program }
    }
    if ($Wireshark) { Stop-Here "There is no tshark.exe in $Wireshark." }
    Stop-Here ("Wireshark was not found. Only the plugin needs it. Install it from https://www.wireshark.org, with its component TShark, then try again.`n" +
        "If it is in an unusual folder, run: install.cmd -Wireshark FOLDER")
}

# What tshark says, on both channels. It writes UTF-8, which PowerShell 5.1 would not expect.
function Read-Tshark([string]$arguments) {
    $start = New-Object Diagnostics.ProcessStartInfo $tshark, $arguments
    $start.UseShellExecute = $false
    $start.RedirectStandardOutput = $start.RedirectStandardError = $true
    $start.StandardOutputEncoding = $start.StandardErrorEncoding = New-Object Text.UTF8Encoding $false
    $process = [Diagnostics.Process]::Start($start)
    $errors = $process.StandardError.ReadToEndAsync()
    ($process.StandardOutput.ReadToEnd() + $errors.Result) -split '\r?\n'
}

# The minor version, such as 4.4. Each has its own plugin.
function Read-Version {
    if ("$(Read-Tshark '--version')" -match '^\D*(\d+\.\d+)\.\d+') { return $Matches[1] }
    Stop-Here "$tshark does not tell its version. Does it run?"
}

function Read-Folder([string]$name) {
    foreach ($line in Read-Tshark '-G folders') {
        if ($line -match "^${name}:\s*(.*\S)") { return $Matches[1] }
    }
    Stop-Here "$tshark does not name its folder '$name'."
}

# Windows locks a program or a plugin while it is used.
function Assert-Unused([string]$file, [string]$user) {
    if (-not (Test-Path -LiteralPath $file)) { return }
    try { [IO.File]::Open($file, 'Open', 'ReadWrite', 'None').Close() }
    catch { Stop-Here "$file cannot be changed. Close $user, then try again.`n($($_.Exception.InnerException.Message))" }
}

# Copies only the content: Windows marks downloaded files, and a copy would have the mark, too.
function Copy-Content([string]$from, [string]$to) {
    [void][IO.Directory]::CreateDirectory((Split-Path $to))
    [IO.File]::WriteAllBytes($to, [IO.File]::ReadAllBytes($from))
}

# Users change their profiles, and Wireshark changes the file `recent`.
function Test-Unchanged {
    foreach ($file in Get-ChildItem -LiteralPath $profileFolder -Recurse -File -Force | Where-Object { $_.Name -ne 'recent' }) {
        $original = Join-Path $ourProfile $file.Name
        if (-not (Test-Path -LiteralPath $original)) { return $false }
        if ((Get-FileHash -LiteralPath $original).Hash -ne (Get-FileHash -LiteralPath $file.FullName).Hash) { return $false }
    }
    return $true
}

# The folders in the user's own PATH, as they are written. [Environment] would replace %NAME% in them, and save them so.
function Read-UserPath {
    $path = (Get-Item 'HKCU:\Environment').GetValue('Path', '', 'DoNotExpandEnvironmentNames')
    if ($path) { $path -split ';' }
}

function Write-UserPath([string[]]$folders) {
    Set-ItemProperty 'HKCU:\Environment' -Name 'Path' -Value ($folders -join ';') -Type ExpandString
    # Removing a variable, even one that does not exist, tells Explorer to read all again. New terminals then have the new PATH.
    [Environment]::SetEnvironmentVariable('KRAFTSHARK_INSTALLER', $null, 'User')
}

function Get-CommandFolder {
    [IO.Path]::GetFullPath((Join-Path $env:LOCALAPPDATA 'Programs/kraftshark'))
}

function Install-Command {
    $commandFolder = Get-CommandFolder
    $command = Join-Path $commandFolder 'kraftshark.exe'
    Assert-Unused $command 'kraftshark'
    Copy-Content (Join-Path $PSScriptRoot 'kraftshark.exe') $command
    Write-Host "Installed the command: $command"
    $completion = Join-Path $commandFolder '_kraftshark.ps1'
    Copy-Content (Join-Path $PSScriptRoot '_kraftshark.ps1') $completion
    Write-Host "For completion in PowerShell, add this line to the file `$PROFILE: . `"$completion`""
    $folders = @(Read-UserPath)
    if ($folders -notcontains $commandFolder) {
        Write-UserPath ($folders + $commandFolder)
        Write-Host "Added its folder to your PATH. In a new terminal, run: kraftshark FILE"
    }
}

# Removes a command, its completion, its folder, and the entry of that folder in PATH.
function Uninstall-Command {
    $folder = Get-CommandFolder
    $file = Join-Path $folder 'kraftshark.exe'
    if (Test-Path -LiteralPath $file) {
        Assert-Unused $file 'kraftshark'
        Remove-Item -LiteralPath $file
        $completion = Join-Path $folder '_kraftshark.ps1'
        if (Test-Path -LiteralPath $completion) { Remove-Item -LiteralPath $completion }
        if (-not (Get-ChildItem -LiteralPath $folder -Force)) { Remove-Item -LiteralPath $folder }
        Write-Host "Removed $file"
    }
    $folders = @(Read-UserPath)
    if ($folders -contains $folder) {
        Write-UserPath @($folders | Where-Object { $_ -ne $folder })
        Write-Host "Removed $folder from your PATH."
    }
}

function Install-Plugin {
    $ours = Join-Path $PSScriptRoot "plugins/$version/kraft.dll"
    $versions = Get-ChildItem -LiteralPath (Join-Path $PSScriptRoot 'plugins') | ForEach-Object { $_.Name }
    if (-not (Test-Path -LiteralPath $ours)) {
        Stop-Here "This is Wireshark $version, but there is only a plugin for Wireshark $($versions -join ' and '). Install one of these versions, or look for a newer release of the plugin."
    }
    Assert-Unused $plugin 'Wireshark'
    $previous = $null
    if (Test-Path -LiteralPath $plugin) { $previous = [IO.File]::ReadAllBytes($plugin) }
    Copy-Content $ours $plugin
    # tshark also runs if it cannot load a plugin.
    $output = Read-Tshark '-G plugins'
    $loaded = $output | Where-Object { $_ -match '^kraft\.dll\s.*\t(.*\S)' } | ForEach-Object { $Matches[1] }
    if (-not $loaded) {
        if ($previous) { [IO.File]::WriteAllBytes($plugin, $previous) } else { Remove-Item -LiteralPath $plugin }
        Stop-Here "Wireshark does not load the plugin, so it was not installed.`n$($output -match 'kraft' -join "`n")"
    }
    if ($loaded -ne $plugin) { Write-Host "warning: Wireshark uses another copy of the plugin: $loaded. Remove that copy." -ForegroundColor Yellow }
    Write-Host "Installed for Wireshark ${version}: $plugin"

    # After an upgrade, Wireshark only looks in the folder of its new version.
    foreach ($other in $versions | Where-Object { $_ -ne $version }) {
        $copy = Join-Path $allPlugins "$other/epan/kraft.dll"
        Assert-Unused $copy 'Wireshark'
        Copy-Content (Join-Path $PSScriptRoot "plugins/$other/kraft.dll") $copy
        Write-Host "Also installed for Wireshark $other."
    }

    if (Test-Path -LiteralPath $profileFolder) {
        Write-Host "The profile KRaft already exists and is not changed."
    } else {
        Get-ChildItem -LiteralPath $ourProfile | ForEach-Object { Copy-Content $_.FullName (Join-Path $profileFolder $_.Name) }
        Write-Host "Installed the profile KRaft. To use it: Edit > Configuration Profiles."
    }
    Write-Host "`nStart Wireshark again, open a capture, and choose Kafka > Diagnosis"
}

# Removes the plugins for all versions.
function Uninstall-Plugin {
    $versions = Get-ChildItem -LiteralPath $allPlugins -ErrorAction SilentlyContinue
    $copies = @($versions | ForEach-Object { Join-Path $_.FullName 'epan/kraft.dll' } | Where-Object { Test-Path -LiteralPath $_ })
    if (-not $copies) { Write-Host "The plugin is not installed." }
    foreach ($copy in $copies) {
        Assert-Unused $copy 'Wireshark'
        Remove-Item -LiteralPath $copy
        Write-Host "Removed $copy"
    }
    if (Test-Path -LiteralPath $profileFolder) {
        if (Test-Unchanged) {
            Remove-Item -LiteralPath $profileFolder -Recurse
            Write-Host "Removed the profile KRaft."
        } else {
            Write-Host "Kept the profile KRaft, because you have changed it: $profileFolder"
        }
    }
}

# The command comes first, because it needs no Wireshark.
if ($Uninstall) { Uninstall-Command } else { Install-Command }

$tshark = Find-Tshark
$version = Read-Version
$plugin = [IO.Path]::GetFullPath((Join-Path (Read-Folder 'Personal Plugins') 'epan/kraft.dll'))
$allPlugins = Split-Path (Split-Path (Split-Path $plugin))
$profileFolder = Join-Path (Read-Folder 'Personal configuration') 'profiles/KRaft'
$ourProfile = Join-Path $PSScriptRoot 'profiles/KRaft'
if ($Uninstall) { Uninstall-Plugin } else { Install-Plugin }
