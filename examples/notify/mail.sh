#!/bin/sh
# Sends the event on standard input as a mail. Needs jq and curl.
#
# Usage: mail.sh SERVER SENDER ADDRESSES [CURL OPTION...]
#
# SERVER is a URL such as smtp://localhost. Each line of the file ADDRESSES has a user's name and an address. The
# address for `*` gets the problems, and the jobs of all other users.
set -eu
server=${1:?name the mail server} sender=${2:?name the sender} addresses=${3:?name the file of addresses}
shift 3
event=$(cat)

# The recipient only ever comes from the operator's file.
recipient=$(printf '%s' "$event" | jq --raw-output --rawfile addresses "$addresses" '
    [$addresses | split("\n")[] | [scan("\\S+")] | select(length >= 2) | {key: .[0], value: .[1]}] as $lines
    | ($lines | from_entries) as $address
    | $address[.job.user // "*"] // $address["*"] // empty')
if [ -z "$recipient" ]; then
    echo "mail.sh: $addresses has no address for this event: add a line such as '* admin@example.org'" >&2
    exit 1
fi

# `plain` leaves only printable ASCII, so that no text can start another header.
mail=$(printf '%s' "$event" | jq --raw-output --arg from "$sender" --arg to "$recipient" --arg date "$(date -R)" '
    def plain: gsub("[^ -~]"; "?");
    "From: \($from)",
    "To: \($to)",
    "Date: \($date)",
    "Subject: [tombolo] \(.text | plain | .[:120])",
    "Message-ID: <\(.id | gsub("[^a-zA-Z0-9-]"; "-"))@tombolo.invalid>",
    "Auto-Submitted: auto-generated",
    "",
    (.text | plain),
    "",
    if .job then "For details, run: tombolo job show \(.job.id | plain)"
    else "For details, run on \(.node | plain): tombolo doctor" end')

printf '%s\n' "$mail" |
    curl --silent --show-error --crlf --upload-file - --mail-from "$sender" --mail-rcpt "$recipient" "$@" --url "$server"
