// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Bucket } from "../../../../../lib/features/backups/server/s3/bucket.ts";
import { snapshotAges } from "../../../../../lib/features/backups/server/s3/object_lock.ts";

/** In the order of a listing. Snapshots a and c are there, and b is deleted. */
const ENTRIES = [
  { key: "a", tag: "Version", isLatest: true },
  { key: "b", tag: "DeleteMarker", isLatest: true },
  { key: "b", tag: "Version", isLatest: false },
  { key: "b", tag: "Version", isLatest: false },
  { key: "c", tag: "Version", isLatest: true },
];

/** The forms of NextKeyMarker. */
const MARKER_SUFFIXES = { "Amazon S3": "", "MinIO": "[minio_cache:v2,return:]" };

function page(start: number, size: number, suffix: string, listsMarkersFirst: boolean): string {
  const entries = [...ENTRIES.entries()].slice(start, start + size);
  const [lastId, last] = entries.at(-1) ?? assert.fail();
  if (listsMarkersFirst) entries.sort(([, one], [, other]) => one.tag.localeCompare(other.tag));
  const listed = entries.map((
    [id, { key, tag, isLatest }],
  ) => `<${tag}><Key>repo/snapshots/${key}</Key><VersionId>${id}</VersionId><IsLatest>${isLatest}</IsLatest>
      <LastModified>${new Date(Date.now() - 60_000).toISOString()}</LastModified></${tag}>`);
  return `<ListVersionsResult><IsTruncated>${lastId < ENTRIES.length - 1}</IsTruncated>
    <NextKeyMarker>repo/snapshots/${last.key}${suffix}</NextKeyMarker>
    <NextVersionIdMarker>${lastId}</NextVersionIdMarker>${listed.join("")}</ListVersionsResult>`;
}

Deno.test("a deleted snapshot in S3 is found wherever the pages of the listing end", async () => {
  let answer = (_start: number): string => "";
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    return new Response(answer(Number(new URL(url).searchParams.get("version-id-marker") ?? -1) + 1));
  });
  const url = `s3:http://127.0.0.1:${server.addr.port}/bucket/repo`;
  const login = { url, user: "user", key: "key", password: "password" };
  using bucket = await Bucket.open(login, new AbortController().signal);
  for (const [product, suffix] of Object.entries(MARKER_SUFFIXES)) {
    for (const listsMarkersFirst of [false, true]) {
      for (let size = 1; size <= ENTRIES.length; size++) {
        answer = (start) => page(start, size, suffix, listsMarkersFirst);
        const { young, deletions } = await snapshotAges(bucket, 30);
        assert.deepEqual(
          [[...young].sort(), deletions.length],
          [["a", "c"], 1],
          `${product}, pages of ${size}`,
        );
      }
    }
  }
});
