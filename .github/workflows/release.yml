# Builds the downloads of a tag and publishes them under this repository's name. NuGet needs the secret NUGET_API_KEY.
name: release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: write
  packages: write
defaults:
  run:
    shell: bash
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # Debian 12 decides which glibc the programs need. buildah needs the right to mount.
    container:
      image: debian:12
      options: --privileged
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl gh git libicu72 make skopeo
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-dotnet@v5
        with:
          global-json-file: global.json
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Build
        run: |
          git config --global --add safe.directory "$PWD"
          make release IMAGE_REPOSITORY="ghcr.io/${GITHUB_REPOSITORY,,}" SOURCE_URL="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - name: Publish the images and the chart
        env:
          TOKEN: ${{ github.token }}
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          for archive in artifacts/release/*-image-index.tar.gz; do
            name=$(basename "$archive" -image-index.tar.gz) index=$(mktemp -d)
            tar xzf "$archive" -C "$index"
            skopeo copy --all "dir:$index" "docker://ghcr.io/${GITHUB_REPOSITORY,,}:${name#logcluster-}"
          done
          artifacts/helm/bin/helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          artifacts/helm/bin/helm push artifacts/release/*.tgz "oci://ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/charts"
      - name: Publish the NuGet packages
        if: env.KEY != ''
        env:
          KEY: ${{ secrets.NUGET_API_KEY }}
        run: dotnet nuget push 'artifacts/release/*.nupkg' --source nuget.org --api-key "$KEY" --skip-duplicate
      - name: Publish the downloads
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk '/^## / { release++; next } release == 1' CHANGELOG.md >artifacts/notes.md
          early=false
          [[ $GITHUB_REF_NAME != *-* ]] || early=true
          gh release create "$GITHUB_REF_NAME" artifacts/release/* --notes-file artifacts/notes.md --prerelease="$early"
