# Posts `engram code review` as a comment on each pull request, and fails if .engram-hooks.toml blocks it.
#
# Copy this file to .github/workflows/, and set two variables of the repository: ENGRAM_ARCHIVE_URL, where you keep the
# archive that `make dist` builds, and ENGRAM_ARCHIVE_SHA256. It needs no server and no secret.
# See docs/guides/code-team.md.
name: Code review

on: pull_request

permissions:
  contents: read
  pull-requests: write

concurrency:
  group: code-review-${{ github.event.pull_request.number }}
  cancel-in-progress: true

defaults:
  run:
    shell: bash

jobs:
  review:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    env:
      BASE: ${{ github.base_ref }}
      DEFAULT_BRANCH: ${{ github.event.repository.default_branch }}
      NUMBER: ${{ github.event.pull_request.number }}
      # A fork's branch may have the name of one of yours.
      HEAD: ${{ github.event.pull_request.head.repo.full_name == github.repository && github.head_ref || format('pull/{0}', github.event.pull_request.number) }}
      HEAD_COMMIT: ${{ github.event.pull_request.head.sha }}
    steps:
      - name: Fetch all branches and the pull request
        uses: actions/checkout@v5
        with:
          ref: refs/pull/${{ github.event.pull_request.number }}/head
          fetch-depth: 0
          persist-credentials: false

      # The hooks file that is trusted below must be the base's, and never the pull request's.
      - name: Check out the base
        run: |
          git update-ref "refs/remotes/origin/$HEAD" "$HEAD_COMMIT"
          git switch --quiet --detach "refs/remotes/origin/$BASE"

      - name: Install Engram
        env:
          URL: ${{ vars.ENGRAM_ARCHIVE_URL }}
          SHA256: ${{ vars.ENGRAM_ARCHIVE_SHA256 }}
        working-directory: ${{ runner.temp }}
        run: |
          curl --fail --silent --show-error --location --output engram.tar.gz "$URL"
          echo "$SHA256  engram.tar.gz" | sha256sum --check
          mkdir engram && tar -xzf engram.tar.gz -C engram --strip-components 1
          echo "$PWD/engram" >> "$GITHUB_PATH"
          echo "ENGRAM_LOCAL=$PWD/memory" >> "$GITHUB_ENV"

      # This database ends with the job, so it could not remember which notices were sent.
      - name: Index the open branches
        run: engram code hooks run --space repo --embedder none --default-branch "$DEFAULT_BRANCH" --remote origin --no-check -- "$HEAD"

      - name: Review
        run: |
          if [ -e .engram-hooks.toml ]; then engram code hooks trust; fi
          status=0
          engram code review --space repo "refs/remotes/origin/$BASE..refs/remotes/origin/$HEAD" > "$RUNNER_TEMP/review.md" || status=$?
          cat "$RUNNER_TEMP/review.md" >> "$GITHUB_STEP_SUMMARY"
          exit "$status"

      # The token of a fork's pull request cannot write. Its review is in the job's summary.
      - name: Comment
        if: ${{ !cancelled() && github.event.pull_request.head.repo.full_name == github.repository }}
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          [ -s "$RUNNER_TEMP/review.md" ] || exit 0
          # All workflows comment as the same user, so a marker tells this one's comment from theirs.
          marker='<!-- engram code review -->'
          { echo "$marker"; cat "$RUNNER_TEMP/review.md"; } > "$RUNNER_TEMP/comment.md"
          issues="repos/$GITHUB_REPOSITORY/issues"
          id=$(gh api --paginate "$issues/$NUMBER/comments" --jq '.[] | [.id, .user.login, .body] | @tsv' |
            awk -F '\t' -v marker="$marker" '$2 == "github-actions[bot]" && index($3, marker) == 1 { id = $1 } END { print id }')
          if [ -n "$id" ]; then
            gh api --silent --method PATCH "$issues/comments/$id" --field "body=@$RUNNER_TEMP/comment.md"
          else
            gh api --silent --method POST "$issues/$NUMBER/comments" --field "body=@$RUNNER_TEMP/comment.md"
          fi
