# For a tag: runs the tests on the compiled form, and then `deno task release`.
# lib/docs/internals/publishing.md lists the secrets and variables that it reads.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

# Each release indexes the earlier ones.
concurrency: release

env:
  VIRTX_BUILD_FORM: compiled
  DEBIAN_FRONTEND: noninteractive

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: debian:12
      # Labs make namespaces and mounts, and their disks belong on an ordinary file system.
      options: --privileged --init
      volumes:
        - /tmp
        - /var/tmp
        - /var/lib/virtxd-lab
    steps:
      - name: Install git and what Node needs
        run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git libatomic1
      - uses: actions/setup-node@v7
        with:
          node-version: "26"
          package-manager-cache: false
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build earlier releases
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          version=$(node --print 'require("./deno.json").version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "The tag is $GITHUB_REF_NAME, but deno.json has the version $version" >&2
            exit 1
          fi
      - name: Run the tests
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          .ci/run
      - uses: actions/upload-artifact@v7
        with:
          name: durations
          path: .lab/durations.json
          include-hidden-files: true

  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    environment: release
    permissions:
      contents: write
    container:
      image: debian:12
    steps:
      - name: Install git, the GitHub CLI and what Node needs
        run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates gh git libatomic1
      - uses: actions/setup-node@v7
        with:
          node-version: "26"
          package-manager-cache: false
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # to tell which tests have passed since the previous release
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27.5"
          cache: false
      - name: Download the earlier releases
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh api "repos/$GH_REPO/releases" --paginate --jq '.[] | select(.draft or .prerelease | not) | .tag_name' |
            while read -r tag; do gh release download "$tag" --pattern '*' --dir "dist/release/releases/${tag#v}"; done
      - name: Build and sign
        env:
          KEY: ${{ secrets.RELEASE_KEY }}
          PASSPHRASE: ${{ secrets.RELEASE_PASSPHRASE }}
          MAINTAINER: ${{ vars.RELEASE_MAINTAINER }}
          URL: ${{ vars.RELEASE_URL }}
          NPM_NAME: ${{ vars.RELEASE_NPM_NAME }}
        run: |
          secrets=$(mktemp --directory)
          trap 'rm -rf "$secrets"' EXIT
          printf '%s\n' "${KEY:?Set the secret RELEASE_KEY}" >"$secrets/key"
          printf '%s\n' "$PASSPHRASE" >"$secrets/passphrase"
          unset KEY PASSPHRASE
          npx --yes deno@2.9.11 task release --key "$secrets/key" --passphrase-file "$secrets/passphrase" \
            ${MAINTAINER:+--maintainer "$MAINTAINER"} ${URL:+--url "$URL"} ${NPM_NAME:+--npm-name "$NPM_NAME"}
      - uses: actions/upload-artifact@v7
        with:
          name: repositories
          path: dist/release
          compression-level: 0
      - name: Draft the GitHub release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          version=${GITHUB_REF_NAME#v}
          awk -v heading="## $version" '/^## / { wanted = $0 == heading; next } wanted' lib/docs/changelog.md |
            gh release create "$GITHUB_REF_NAME" --draft --title "virtxd $version" --notes-file - \
              "dist/release/releases/$version"/*
