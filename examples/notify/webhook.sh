#!/bin/sh
# Posts the text of the event on standard input to a chat's incoming webhook, in Slack's format. Needs jq and curl.
#
# Usage: webhook.sh FILE
#
# FILE has options for curl, with at least the line: url = "https://chat.example.org/hooks/SECRET"
# Unlike an argument, a file keeps the secret out of the list of processes and of debug archives.
set -eu
options=${1:?name the file with the URL}

# Escaped, a text such as <!channel> is shown instead of alerting everybody.
body=$(jq --compact-output '{text: (.text | gsub("&"; "&amp;") | gsub("<"; "&lt;") | gsub(">"; "&gt;"))}')
printf '%s' "$body" |
    curl --silent --show-error --fail --header 'Content-Type: application/json' --data-binary @- --config "$options"
