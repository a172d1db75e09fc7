// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { resticAccess } from "../../../../../lib/features/backups/server/restic/login.ts";
import { Restic } from "../../../../../lib/features/backups/server/restic/restic.ts";
import {
  forgetSnapshots,
  listSnapshots,
  tagsOf,
} from "../../../../../lib/features/backups/server/restic/snapshots.ts";
import { backupServices } from "../../../../support/backup_services.ts";
import { run } from "../../../../support/run.ts";
import { SharedStorage } from "../../../../support/shared_storage.ts";

Deno.test("a login is refused unless it is complete, so S3 never falls back to the host's credentials", () => {
  const s3 = "s3:http://127.0.0.1/bucket", both = { user: "id", key: "hush" };
  for (
    const [url, more, why] of [
      [s3, {}, /S3 needs/],
      [s3, { user: "id" }, /S3 needs/],
      [s3, { key: "hush" }, /S3 needs/],
      [s3, { user: "id", key: " " }, /S3 needs/],
      ["s3:http://127.0.0.1", both, /no bucket/],
      ["s3://bucket", both, /write s3:https/],
      ["gs:bucket:/", both, /write s3:https/],
      ["relative/path", {}, /absolute path/],
      ["rest:http://a:b@127.0.0.1/", {}, /not in the URL/],
      ["sftp:me@localhost:/x", both, /private SSH key/],
      ["sftp:me@-v:/x", both, /write sftp/],
    ] as const
  ) assert.throws(() => resticAccess({ url, password: "p", ...more }, "/run"), why, url);
  const { env, args } = resticAccess({ url: s3, password: "p", ...both }, "/run");
  assert.deepEqual([env.AWS_ACCESS_KEY_ID, env.AWS_SECRET_ACCESS_KEY, args], ["id", "hush", []]);
});

Deno.test("any name of a VM survives as a tag", async () => {
  await fc.assert(
    fc.property(fc.string({ unit: "grapheme", minLength: 1 }), async (text) => {
      const label = {
        vm: crypto.randomUUID(),
        vmname: `${text},a=b& `,
        name: "20260101-000000",
        job: "",
        taken: 1,
        size: 0,
        cluster: crypto.randomUUID(),
        host: text,
        follows: "2.3",
      };
      const listed = [{ id: "ab", time: "", paths: [], tags: tagsOf(label).at(-1)?.split(",") }];
      const { backups } = await listSnapshots({ read: () => Promise.resolve(JSON.stringify(listed)) });
      assert.deepEqual(backups, [{ ...label, snapshot: "ab", paths: [] }]);
    }),
    { seed: 1 },
  );
});

Deno.test("restic is ended if its server never answers, and errors hide the login", async () => {
  await using shared = await SharedStorage.create();
  const silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const login = {
    url: `rest:http://127.0.0.1:${silent.addr.port}/`,
    password: "p",
    user: "me",
    key: "hush/@",
  };
  const options = { ...backupServices(shared, "").restic, login, signal: new AbortController().signal };
  await assert.rejects(new Restic({ ...options, stallMs: 200 }).read("snapshots"), /no progress/).finally(
    () => silent.close(),
  );
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => new Response(null, { status: 401 }),
  );
  login.url = `rest:http://127.0.0.1:${server.addr.port}/`;
  await assert.rejects(new Restic(options).read("snapshots"), /^(?!.*hush).*access is denied/);
  assert.deepEqual(await Array.fromAsync(Deno.readDir(options.scratch)), []);
});

Deno.test("full backups of the same data are the same file after reordering, so restic stores them once", async () => {
  await using shared = await SharedStorage.create();
  const store = await shared.storage().backups(), images: Uint8Array[] = [];
  for (const order of [[1, 2, 3], [3, 1, 2]]) {
    const place = await store.plan(crypto.randomUUID(), "/vms", 0),
      { file, unstage } = await store.createImage(place, 0, 4 << 20, undefined, {
        pool: "/vms",
        isCoarse: false,
      });
    const image = store.file(place, "disk0.qcow2");
    const each = (verb: string, path: string) =>
      run("qemu-io", "-f", "qcow2", ...order.flatMap((n) => ["-c", `${verb} -P ${n} ${n}M 64k`]), path);
    await each("write", file);
    await unstage(new AbortController().signal, 100);
    await each("read", image);
    images.push(await Deno.readFile(image));
  }
  assert.equal(new Set(images.map((bytes) => bytes.toHex())).size, 1);
});

Deno.test("S3's final answers are not retried, and each is named", async () => {
  await using shared = await SharedStorage.create();
  const answers = {
    "new-bucket": [404, "NoSuchBucket", "The specified bucket does not exist", /no repository at its URL/],
    "wrong-secret": [403, "SignatureDoesNotMatch", "", /access is denied.*signature/],
    "wrong-id": [
      403,
      "InvalidAccessKeyId",
      "The AWS Access Key Id you provided does not exist in our records.",
      /access is denied/,
    ],
  } as const;
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    const [status, code, message] = answers[new URL(url).pathname.split("/")[1] as keyof typeof answers];
    return new Response(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`, { status });
  });
  for (const [bucket, [, , , why]] of Object.entries(answers)) {
    const login = {
      url: `s3:http://127.0.0.1:${server.addr.port}/${bucket}`,
      password: "p",
      user: "id",
      key: "k",
    };
    // restic would retry for 15 minutes.
    const restic = new Restic({
      ...backupServices(shared, "").restic,
      login,
      signal: AbortSignal.timeout(120_000),
    });
    await assert.rejects(restic.read("cat", "config"), why, bucket);
  }
});

Deno.test("a deletion counts only once the snapshot is gone", async () => {
  const listed = [{ id: "ab", paths: [], tags: ["virtxd", "incomplete=cd"] }];
  const restic = { run: () => Promise.resolve(), read: () => Promise.resolve(JSON.stringify(listed)) };
  await assert.rejects(forgetSnapshots(restic, ["ab", "ef"]), /refuses the deletion: 1 of 2 snapshots/);
});

Deno.test("an odd snapshot hides no other, and an odd list is quoted with restic's version", async () => {
  const list = (answer: string) => listSnapshots({ read: () => Promise.resolve(answer) });
  const good = { id: "ab", paths: [], tags: ["virtxd", "incomplete=cd"] };
  const odd = { id: "ef", paths: null };
  assert.equal((await list(JSON.stringify([odd, good]))).waste.length, 1);
  assert.deepEqual(await list("null"), { backups: [], waste: [] });
  await assert.rejects(list(JSON.stringify([odd])), /cannot parse the list of snapshots/);
  await assert.rejects(list("hello\n"), /from restic \d+\.\d+\.\d+: "hello"$/);
});
