# Publishes the packages and the container image when a tag such as v0.4.0 is pushed.
# CONTRIBUTING.md describes the steps of a release and the settings that this workflow needs.
name: release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
      - name: Check that the tag, the packages and the changelog name the same version
        run: |
          version="${GITHUB_REF_NAME#v}"
          for manifest in package.json {protocol,raft,actors,client,node,backup,laboratory,cli,quorate}/package.json; do
            found="$(jq -r .version "$manifest")"
            if [ "$found" != "$version" ]; then
              echo "The tag is $GITHUB_REF_NAME, but $manifest has version $found." >&2
              exit 1
            fi
          done
          if ! grep -qxF "version = \"$version\"" clients/python/pyproject.toml; then
            echo "The tag is $GITHUB_REF_NAME, but the Python package has another version." >&2
            exit 1
          fi
          if ! grep -qxF "## $version" CHANGELOG.md; then
            echo "CHANGELOG.md has no section for version $version." >&2
            exit 1
          fi

  test:
    needs: version
    uses: ./.github/workflows/test.yml

  packages:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    permissions:
      contents: write
      id-token: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      # Trusted publishing requires each manifest to name the repository that it is built from.
      - run: >-
          npm pkg set "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          -w protocol -w raft -w actors -w client -w quorate
      - run: npm run pack
      - name: Publish the packages through trusted publishing
        run: |
          for tarball in ./.pack/tarballs/*.tgz; do
            npm publish "$tarball" --access public
          done
      - name: Create the GitHub release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v heading="## ${GITHUB_REF_NAME#v}" '/^## / { on = $0 == heading; next } on' \
            CHANGELOG.md > "$RUNNER_TEMP/notes.md"
          gh release create "$GITHUB_REF_NAME" .pack/tarballs/*.tgz --notes-file "$RUNNER_TEMP/notes.md"

  python:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v5
      - run: pipx run build --outdir dist clients/python
      - uses: pypa/gh-action-pypi-publish@release/v1

  image:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    environment: release
    steps:
      - uses: actions/checkout@v5
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ${{ vars.IMAGE_REGISTRY }}
          username: ${{ vars.IMAGE_USER }}
          password: ${{ secrets.IMAGE_TOKEN }}
      - name: Build and push the image
        env:
          IMAGE: ${{ vars.IMAGE_REGISTRY }}/${{ vars.IMAGE_NAME }}
        run: |
          docker buildx build --platform linux/amd64,linux/arm64 --push \
            --tag "$IMAGE:${GITHUB_REF_NAME#v}" --tag "$IMAGE:latest" .
