// SPDX-License-Identifier: GPL-2.0-or-later
/** Presets and the catalogue, from the command line to the shared storage. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { Listeners } from "../../../lib/api/listeners/listen.ts";
import { answer } from "../../../lib/cli/completion/answer.ts";
import { offeredImages } from "../../../lib/client/simplestreams.ts";
import { ClusterObjects } from "../../../lib/registry/cluster_objects.ts";
import { CLUSTER_DEFAULTS, DEFAULTS } from "../../../lib/registry/defaults.ts";
import { run } from "../../../scripts/command.ts";
import { apiFixture } from "../../support/api_fixture.ts";
import { VIRTXD } from "../../support/program.ts";
import { SharedStorage } from "../../support/shared_storage.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { CATALOGUE } from "../../support/cli_catalogue.ts";

async function served() {
  await using held = new AsyncDisposableStack();
  const shared = held.use(await SharedStorage.create());
  const [defaults, { images }] = [new ClusterObjects(DEFAULTS, { tree: shared.tree }), shared.storage()];
  const fixture = apiFixture({
    defaults,
    images: Object.assign(images, { delete: () => assert.fail("not used") }),
  });
  const listeners = held.use(await Listeners.open(fixture.app, [{ hostname: "127.0.0.1", port: 0 }]));
  const env = { HOME: shared.root, VIRTX_ARGV0: "virtx", VIRTX_API_SERVER: listeners.addresses[0] ?? "" };
  const virtx = async (line: string) => {
    const { stdout, stderr } = await run([...VIRTXD, ...line.split(" ")], { env });
    return stdout + stderr;
  };
  const settings = new Map(Object.entries(env));
  const completing = {
    catalogue: CATALOGUE,
    env: (name: string) => settings.get(name),
    version: "1",
    now: 1,
  };
  const complete = (line: string) => answer(line.split(" "), { ...completing, timeoutMs: 60_000 });
  const moved = held.move();
  return { ...fixture, defaults, images, virtx, complete, [Symbol.asyncDispose]: () => moved.disposeAsync() };
}

Deno.test("a new VM gets the flags of a preset that it is not given, but no file of the client", async () => {
  await using scene = await served();
  const { virtx, defaults, call } = scene;
  assert.match(await virtx("preset set small --disk size=1GiB,bus=usb"), /--disk bus.*must be/);
  await virtx("preset set small --cpus 2 --memory 1GiB --disk size=8GiB --secure-boot");
  assert.match(await virtx("preset list"), /small +--cpus 2 --memory 1GiB --secure-boot --disk size=8GiB/);
  assert.match(await scene.complete("vm create --preset s"), /^small/);
  const create = "vm create --name web1 --dry-run --preset";
  assert.match(
    await virtx(`${create} small --memory 2GiB`),
    /cores: 2.*memory: 2GiB.*secure_boot: true.*8GiB/s,
  );

  const flags = { "ssh-key": ["/etc/shadow"] };
  assert.equal((await call("PUT", "/defaults/presets/forged", { flags })).status, 400);
  await defaults.change(
    CLUSTER_DEFAULTS,
    (now) => ({ ...now, presets: [...now.presets, { name: "forged", flags }] }),
  );
  assert.match(await virtx(`${create} forged`), /takes no --ssh-key from a preset/);
  await Promise.all([
    defaults.change(CLUSTER_DEFAULTS, (now) => ({ ...now, presets: now.presets.slice(0, -1) })),
    defaults.change(CLUSTER_DEFAULTS, (now) => ({ ...now, catalogue: "https://example.org" })),
  ]);
  const { presets, catalogue } = await defaults.of(CLUSTER_DEFAULTS);
  assert.deepEqual([presets.map(({ name }) => name), catalogue], [["small"], "https://example.org"]);
});

Deno.test("the addresses of guests are completed, but nothing else that a guest tells", async () => {
  await using scene = await served();
  const uuid = await (await scene.call("POST", "/vms", { vmdef: SMALL_VMDEF })).json();
  await scene.call("POST", `/vms/${uuid}/runstate/boot`);
  scene.vms.guestAddresses = [{ uuid, addresses: ["192.0.2.7", "1$(reboot)"] }];
  assert.equal(await scene.complete("vm list --ip 1"), `192.0.2.7\t${SMALL_VMDEF.name}\n`);
});

Deno.test("the newest image of the catalogue is added if it has its checksum", async () => {
  const disk = new Uint8Array(1 << 20).fill(7), sha256 = createHash("sha256").update(disk).digest("hex");
  const version = (item: object) => ({
    items: { a: { ftype: "disk1.img", path: "a.img", sha256, ...item } },
  });
  const product = (aliases: string, versions: object, arch = "amd64") => ({ aliases, arch, versions });
  const products = {
    "good:amd64": product("good,latest", {
      1: version({ path: "old.img" }),
      2: version({}),
      3: version({ ftype: "squashfs" }),
    }),
    "good:arm64": product("good", { 1: version({}) }, "arm64"),
    "damaged": product("latest", { 1: version({ sha256: "0".repeat(64) }) }),
    "astray": product("", {
      1: version({ path: "http://192.0.2.1/a.img" }),
      2: version({ path: "../a.img" }),
    }),
    "unchecked": product("", { 1: version({ sha256: undefined }) }),
    "broken": null,
  };
  const index = { images: { datatype: "image-downloads", path: "streams/v1/images.json" } };
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    if (url.includes("/plain/")) return Response.redirect("http://192.0.2.1/streams/v1/index.json");
    return url.endsWith("/mirror/a.img") ? new Response(disk) : Response.json({ index, products });
  });
  const root = `http://127.0.0.1:${server.addr.port}`;
  await using scene = await served();
  const { virtx, images, call } = scene;
  assert.equal((await call("PUT", "/defaults/catalogue", { url: "http://example.org" })).status, 400);
  await assert.rejects(offeredImages(`${root}/plain`, "amd64"), /192.0.2.1.* must be an https URL/);
  await virtx(`image catalogue set ${root}/mirror`);
  assert.equal(await virtx("image catalogue list -o name"), "damaged\ngood:amd64\n");
  assert.match(await virtx("image add a latest --catalogue"), /may be damaged or good:amd64/);
  assert.match(
    await virtx("image add a damaged --catalogue"),
    new RegExp(`download is corrupt.*sha256 begins with ${sha256.slice(0, 12)}, not`),
  );
  await virtx("image add a good --catalogue");
  assert.deepEqual((await images.list()).map(({ origin }) => origin), [`${root}/mirror/a.img`]);
});
