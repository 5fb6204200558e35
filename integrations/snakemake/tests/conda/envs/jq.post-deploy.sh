# shellcheck shell=sh
echo deployed >"$CONDA_PREFIX/note"
