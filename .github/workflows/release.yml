# Publishes a release for a tag such as v0.4.0. The optional secret TOMBOLO_SIGNING_KEY is a private SSH key without a passphrase.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - name: Compare the tag with the version
        run: |
          grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml ||
            { echo "the tag $GITHUB_REF_NAME doesn't match the version in Cargo.toml: change one of them"; exit 1; }

  build:
    needs: version
    uses: ./.github/workflows/build.yml

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    env:
      DOWNLOADS: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          path: dist
          merge-multiple: true
      - name: Add the install script, the plugin and the checksums
        env:
          KEY: ${{ secrets.TOMBOLO_SIGNING_KEY }}
        run: |
          if [ -n "$KEY" ]; then
            export TOMBOLO_SIGNING_KEY="$RUNNER_TEMP/key"
            (umask 077 && printenv KEY >"$TOMBOLO_SIGNING_KEY")
          fi
          # GitHub would rename the packages of a pre-release, and the checksums would no longer match.
          shopt -s nullglob
          for file in dist/*~*; do mv "$file" "${file/\~/.}"; done
          deploy/release --finish --url "$DOWNLOADS"
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: |
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --prerelease="$PRERELEASE" --title "Tombolo ${GITHUB_REF_NAME#v}" \
            --notes "Install it with \`curl -fsSL $DOWNLOADS/install.sh | sh\`. CHANGELOG.md lists what is new."
