#!/bin/sh
visits=$(printf 'INCR visits\r\nQUIT\r\n' | nc store 6379 | tr -dc 0-9)
printf 'Content-Type: text/plain\r\n\r\n%s, visitor %s\n' "$GREETING" "$visits"
