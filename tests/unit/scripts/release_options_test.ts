// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseReleaseOptions, type ReleaseOptions } from "../../../scripts/release/options.ts";

function parse(...args: readonly string[]): ReleaseOptions {
  return parseReleaseOptions(["--key", "key.asc", ...args], "/home/user");
}

Deno.test("parseReleaseOptions invents no address, and takes paths from where the user is", () => {
  const { key, maintainer, url, npmName } = parse();
  assert.deepEqual([key, maintainer, url, npmName], ["/home/user/key.asc", undefined, undefined, undefined]);
  assert.equal(parse("--output", "../site").output, "/home/site");
  assert.equal(parse("--url", "https://example.org/a b/").url, "https://example.org/a%20b");
});

Deno.test("parseReleaseOptions refuses what would break a package or a repository's file", () => {
  assert.throws(() => parseReleaseOptions([], "/"), /--key FILE is missing/);
  const wrong = {
    "--maintainer": ["", "Name", "a@example.org", "Name\nDepends: x <a@example.org>"],
    "--url": [
      "",
      "example.org",
      "ftp://example.org",
      "https://a:b@example.org",
      "https://example.org/?",
      "https://example.org/$a",
    ],
    "--npm-name": ["", "Virtx", "@scope", "a/b", "a".repeat(215)],
    "--output": [""],
  };
  for (const [flag, values] of Object.entries(wrong)) {
    for (const value of values) {
      assert.throws(() => parse(flag, value), new RegExp(`^Error: ${flag} `), value);
    }
  }
});
