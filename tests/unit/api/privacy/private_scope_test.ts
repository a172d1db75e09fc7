// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { signList } from "../../../../lib/access/signed_list.ts";
import { newToken } from "../../../../lib/access/token.ts";
import { PRIVACY_RULES } from "../../../../lib/api/privacy/routes.ts";
import { DiskManagement, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { run } from "../../../support/run.ts";
import { EventReader } from "../../../support/event_reader.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { CLUSTER } from "../../pki/support/credentials.ts";
import { teamScene } from "../../../support/team_scene.ts";

const NEW = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };
const BLUE = { name: "team", value: "blue" };
const RED = { name: "team", value: "red" };
const RED_MAC = "52:54:00:c1:15:07";
const NOBODY = numberedUuid(404);

interface Route {
  readonly operationId: string;
  readonly "x-virtx-access": string;
  readonly "x-virtx-teams"?: string;
  readonly parameters?: readonly { name: string; in: string; required?: boolean }[];
  readonly requestBody?: { content: Record<string, { example?: unknown }> };
}

function defined(name: string, more: object = {}) {
  return { vmdef: { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, NEW), ...more } };
}

Deno.test("a private scope shows nothing of other teams' VMs", async (t) => {
  await using all = await teamScene();
  const { admin, team } = all;
  const blue = await team("blue", { custom: BLUE, private: true });
  const red = await team("red", { custom: RED });
  const curious = await team("curious", { custom: BLUE });

  await admin.does("POST /networks/lan", { driver: "overlay", users: ["*"], forward_ports: ["20000-20999"] });
  await admin.does("POST /firewalls/lan", { rules: [] });
  const nic = { name: "vtx.lan", nettype: 1, model: 0, mac: "", firewall: ["lan"] };
  const apart = { name: "virtx.anti-affinity", value: "web" };
  const own: string = await blue.does("POST /vms", defined("azure", { nets: [nic] }));
  const live: string = await red.does(
    "POST /vms",
    defined("crimson", { nets: [{ ...nic, mac: RED_MAC }] }),
  );
  const gone: string = await red.does("POST /vms", defined("crimson-gone"));
  const ownGone: string = await blue.does("POST /vms", defined("azure-gone"));
  await red.does("POST /port-forwards/lan", { network: "lan", protocol: "tcp", ports: "20443", vm: live });
  await admin.does(`POST /vms/${live}/template`, { name: "lan" });
  const backups = new Map<string, string>();
  for (const vm of [own, live, gone, ownGone]) {
    backups.set(vm, (await admin.does(`POST /vms/${vm}/backups`)).name);
  }
  for (const vm of [gone, ownGone]) await admin.does(`DELETE /vms/${vm}`, { deletestorage: true });
  const running: string = await red.does("POST /vms", defined("crimson-up", { custom: [apart] }));
  await red.does(`POST /vms/${running}/runstate/boot`);

  const [{ uuid: hostUuid }] = (await admin.does("GET /hosts")).items;
  const [{ uuid: pool }] = (await admin.does("GET /storage")).items;
  const [{ id: operation }] = (await admin.does(`GET /operations?vm=${live}`)).items;
  const { id: entry } = (await admin.does("GET /trash")).items.find(({ vm }: { vm: string }) => vm === gone);
  const addresses: string[] = (await admin.does("GET /networks/lan/addresses")).items
    .find(({ vm }: { vm: string }) => vm === live).addresses.map((address: string) => `${address}"`);
  await admin.does("POST /firewalls/crimson-fw", { rules: [], tags: ["team=red"] });
  await admin.does("POST /networks/crimson-net", { users: ["crimson-ci"], firewall: "crimson-fw" });
  await admin.does("PUT /networks/lan", { users: ["*", "crimson-ci"] });
  const peers = ["network:crimson-net", "group:crimson-fw", "tag:team=red"];
  await admin.does("PUT /firewalls/lan", {
    rules: peers.map((remote) => ({ direction: "in", protocol: "any", remote, description: "crimson" })),
    tags: ["team=red", "team=blue"],
  });
  await admin.does("PUT /defaults/presets/tagged", { flags: { custom: ["team=red"] } });
  await admin.does("PUT /defaults/presets/wired", { flags: { net: ["crimson-net"] } });
  await admin.does("PUT /stack-members/network%2Fcrimson-net", { stack: "shop" });
  const secrets = [
    "crimson",
    "team=red",
    '"red"',
    live,
    running,
    gone,
    operation,
    entry,
    RED_MAC,
    ...addresses,
  ];
  /** What an answer tells beyond the request. */
  const told = ({ text, headers }: { text: string; headers: string }, request = "") =>
    secrets.filter((secret) => !request.includes(secret) && (text + headers).includes(secret));

  const { paths } = await admin.does("GET /openapi.json");
  const routes = Object.entries<Record<string, Route>>(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, route]) => ({ ...route, line: `${method.toUpperCase()} ${path}` }))
  ).filter((route) =>
    ["viewer", "operator"].includes(route["x-virtx-access"]) || route["x-virtx-teams"] ||
    /^GET \/(readyz|openapi)/.test(route.line)
  );
  const requestOf = ({ line, parameters = [], requestBody }: typeof routes[number], uuid: string) => {
    const values: Record<string, string> = {
      name: backups.get(uuid) ?? backups.get(gone) ?? "",
      file: "domain.xml",
      path: "/vms/ds",
      port: "22",
      schedule: "daily",
      vms: `${own},${uuid}`,
      dry_run: "true",
    };
    const query = new URLSearchParams();
    for (const { name, required, in: place } of parameters) {
      const isWanted = required || ["dry_run", "vms"].includes(name) ||
        name === "name" && / \/vms\/.*backups\//.test(line);
      if (place === "query" && isWanted) query.set(name, values[name] ?? "0");
    }
    const path = `${line.replace("{uuid}", uuid).replace("{name}", "lan")}?${query}`;
    return [path, requestBody?.content["application/json"]?.example] as const;
  };

  await t.step("no route tells of them, and a hidden VM reads like a missing one", async () => {
    const telling = new Set<string>();
    for (const route of routes.filter(({ operationId }) => operationId !== "Events")) {
      const { line, operationId } = route;
      const isOfVm = line.includes(" /vms/{uuid}");
      const others = line.includes("{uuid}") ? [hostUuid, pool, operation, entry] : [live];
      for (const uuid of isOfVm ? [own, live, gone] : others) {
        const [path, body] = requestOf(route, uuid);
        // Without a dry run, it would change the scene.
        if (uuid === own && !line.startsWith("GET") && !path.includes("dry_run")) continue;
        const answer = await blue.send(path, body);
        assert.deepEqual(told(answer, path), [], `${path}: ${answer.text}`);
        assert.notEqual(answer.status, 500, path);
        if (!PRIVACY_RULES.has(operationId)) {
          assert.ok([400, 403].includes(answer.status), `${path} has no rule`);
        }
        if (line.startsWith("GET") && told(await curious.send(path), path).length > 0) {
          telling.add(operationId);
        }
        if (!isOfVm || uuid === own) continue;
        const missing = await blue.send(path.replaceAll(uuid, NOBODY), body);
        const plain = (text: string) => text.replaceAll(uuid, NOBODY).replace(/urn:virtx:request:[\w-]+/, "");
        assert.deepEqual([answer.status, plain(answer.text)], [missing.status, plain(missing.text)], path);
      }
    }
    // The scene has something to hide.
    const expected = "VmList VmGet OperationList OperationGet Metrics TrashList BackupList VmBackupList " +
      "ImageList StorageList HostFigures NetworkAddresses NetworkUsers FirewallUsers PortForwardList " +
      "PortForwardGet BackupJobList NetworkList NetworkGet FirewallList FirewallGet DefaultsGet StackMemberList";
    assert.deepEqual(expected.split(" ").filter((id) => !telling.has(id)), []);
  });

  await t.step("a hidden network or group reads like a missing one", async () => {
    const paths = [
      "/networks/@-net",
      "/networks/@-net/vms",
      "/networks/@-net/addresses",
      "/firewalls/@-fw",
      "/firewalls/@-fw/vms",
      "/firewalls/@-fw/status",
    ];
    for (const path of paths) {
      const hidden = JSON.parse((await blue.send(`GET ${path.replace("@", "crimson")}`)).text);
      const missing = JSON.parse((await admin.send(`GET ${path.replace("@", "absent")}`)).text);
      assert.deepEqual([hidden.status, hidden.detail], [404, missing.detail.replace("absent", "crimson")]);
    }
    assert.deepEqual((await blue.does("GET /networks/lan")).users, ["*"]);
    const { rules, hidden_rules: withoutPeers } = await blue.does("GET /firewalls/lan");
    assert.deepEqual([rules, withoutPeers.length], [[], peers.length]);
  });

  await t.step("every rule is for a route that exists", () => {
    const ids = new Set(routes.map(({ operationId }) => operationId));
    assert.deepEqual([...PRIVACY_RULES.keys()].filter((id) => !ids.has(id)), []);
  });

  await t.step("the team sees all that is its own", async () => {
    const vmsIn = async (path: string) =>
      [
        ...new Set(
          (await blue.does(`GET ${path}`)).items.map((item: Record<string, string>) => item.vm ?? item.uuid),
        ),
      ]
        .sort();
    for (
      const path of [
        "/vms",
        "/vms?addresses=true",
        "/networks/lan/addresses",
      ]
    ) {
      assert.deepEqual(await vmsIn(path), [own], path);
    }
    for (const path of ["/backups", "/operations"]) {
      assert.deepEqual(await vmsIn(path), [own, ownGone].sort(), path);
    }
    assert.deepEqual(await vmsIn("/trash"), [ownGone]);
    assert.deepEqual(await vmsIn("/operations?limit=1"), [own], "the latest one is of another team");
    assert.match((await blue.send("GET /metrics")).text, new RegExp(`^virtxd_vm_\\w+\\{uuid="${own}"`, "m"));
    const first = await blue.send("GET /backups?limit=1");
    const second = await blue.send(`GET /backups?limit=1&cursor=${JSON.parse(first.text).next}`);
    assert.deepEqual([told(first), told(second), JSON.parse(second.text).next], [[], [], undefined]);
    const viewer = await team("watch", { custom: BLUE, private: true }, "viewer");
    assert.equal((await viewer.does("GET /vms")).items.length, 1);
  });

  await t.step("a clash names neither the VM nor its host, also in dry runs and operations", async () => {
    const clashes = {
      name: { vmdef: { ...defined("azure2").vmdef, name: "crimson" } },
      mac: defined("azure2", { nets: [{ ...nic, mac: RED_MAC }] }),
      address: defined("azure2", { nets: [{ ...nic, ip: addresses[0]?.slice(0, -1) }] }),
      disk: defined("azure2", { osdisk: disk("/vms/ds/crimson.qcow2", NEW) }),
    };
    for (const [what, body] of Object.entries(clashes)) {
      for (const line of ["POST /vms", "POST /vms?dry_run=true"]) {
        const answer = await blue.send(line, body);
        assert.ok(answer.status >= 400 || JSON.parse(answer.text).fits === false, `${what}: ${answer.text}`);
        assert.deepEqual(told(answer, what === "name" ? "" : JSON.stringify(body)), [], answer.text);
      }
    }
    assert.match((await blue.send("POST /vms", clashes.name)).text, /the name is already taken/);
    assert.match((await curious.send("POST /vms", clashes.mac)).text, /crimson/);
    assert.doesNotMatch((await blue.send("GET /operations")).text, new RegExp(`"crimson\\\\"|${live}`));
    const ranking = defined("azure2", { custom: [apart] });
    assert.deepEqual(told(await curious.send("POST /placement/ranking", ranking)), ["crimson", running]);
    assert.deepEqual(told(await blue.send("POST /placement/ranking", ranking)), []);
    assert.match((await blue.send(`POST /vms/${own}/runstate/pause`)).text, /azure/, "its own stay");
  });

  await t.step("a refused forward gives its reason, but not the name of another team's", async () => {
    const refusal = async (more: object) => {
      const body = { network: "lan", protocol: "tcp", vm: own, ...more };
      return JSON.parse((await blue.send("POST /port-forwards/mine", body)).text).detail;
    };
    await red.does("POST /port-forwards/crimson-web", {
      network: "lan",
      protocol: "tcp",
      ports: "20080",
      vm: live,
    });
    assert.equal(
      await refusal({ ports: "20080" }),
      'Cannot forward tcp:20080: port forward "(hidden)" already has tcp:20080',
    );
    assert.equal(
      await refusal({ ports: "20001,20002", target_port: 80 }),
      "Cannot forward tcp:20001,20002: a list of ports must keep its port numbers",
    );
    assert.equal(
      await refusal({ ports: "20001", mac: "52:54:00:00:00:01" }),
      'Cannot forward tcp:20001: azure has no NIC 52:54:00:00:00:01 on network "lan"',
    );
  });

  await t.step("events are about its own VMs, and one that is given away is removed", async () => {
    await using events = await new EventReader(await blue.open("GET /events?types=vm,operation")).opened();
    await red.does(`POST /vms/${running}/runstate/pause`);
    await red.does(`DELETE /vms/${await red.does("POST /vms", defined("crimson-brief"))}`);
    const given: string = await blue.does("POST /vms", defined("azure3"));
    await admin.does(
      `PUT /vms/${given}`,
      defined("crimson-now", { osdisk: disk("/vms/ds/azure3.qcow2"), custom: [RED] }),
      { prefer: "accept-losses" },
    );
    const deleted: string = await blue.does("POST /vms", defined("azure4"));
    await admin.does(`DELETE /vms/${deleted}`);
    const removed = [];
    for (let isDeleted = false; !isDeleted || removed.length < 2;) {
      const text = (await events.take(1))[0]?.data ?? "";
      assert.deepEqual(told({ text, headers: "" }), [], text);
      const data = JSON.parse(text);
      if (data.removed) removed.push(data.uuid);
      isDeleted ||= data.op === "VmDelete" && data.state === "completed";
    }
    assert.deepEqual(removed, [given, deleted]);
  });
});

Deno.test("snapshots count towards a disk quota, whose usage the team can read", async () => {
  await using all = await teamScene();
  const { host, admin, team } = all;
  const limits = { vms: 2, disk: 20 };
  const blue = await team("blue", { custom: BLUE, limits });
  await admin.does("POST /vms", defined("other"));
  const vm: string = await blue.does("POST /vms", defined("azure"));
  const { def } = await blue.does(`GET /vms/${vm}`);
  assert.deepEqual(await blue.does("GET /quota"), {
    name: "blue",
    limits,
    used: {
      vms: 1,
      vcpus: (await blue.does("GET /vms?name=azure")).items[0].fields.vcpus,
      memory: def.memory.total,
      disk: 8,
    },
    space: { disks: 8, snapshots: 0, images: 0, unmeasured: [] },
  });

  /** Fills the file that the guest writes to. */
  const write = async () => {
    const files = [...Deno.readDirSync(host.root.at("ds"))].filter(({ name }) => name.startsWith("azure"));
    const [top] = files.map(({ name }) => name).sort((a, b) => b.length - a.length);
    const file = { driver: "file", filename: host.root.at(`ds/${top}`) };
    await run(
      "qemu-io",
      "-c",
      "write -P 7 0 6M",
      `json:${JSON.stringify({ driver: "qcow2", backing: null, file })}`,
    );
  };
  await write();
  await blue.does(`POST /vms/${vm}/snapshots`, { name: "one" });
  const { used, space } = await admin.does("GET /quota?token=blue");
  assert.deepEqual([space.snapshots, used.disk], [7, 15]);
  assert.match(
    (await blue.send("POST /vms", defined("azure2"))).text,
    /8 MiB requested, 5 MiB of 20 MiB left/,
  );
  await write();
  for (const line of [`POST /vms/${vm}/snapshots`, `POST /vms/${vm}/snapshots?dry_run=true`]) {
    const { status, text } = await blue.send(line, { name: "two" });
    assert.equal(status, 403, text);
    assert.match(text, /7 MiB requested, 5 MiB of 20 MiB left .disks 8 MiB, snapshots 7 MiB/);
  }

  await blue.does(`DELETE /vms/${vm}`, { deletestorage: true });
  const other: string = await blue.does("POST /vms", defined("navy"));
  const restore = `POST /trash/${(await blue.does("GET /trash")).items[0].id}/restore`;
  assert.match(
    (await blue.send(restore)).text,
    /15 MiB requested, 12 MiB of 20 MiB left/,
  );
  await blue.does(`DELETE /vms/${other}`, { deletestorage: true });
  await blue.does(restore);

  await blue.does(`DELETE /vms/${vm}/snapshots?name=one`);
  assert.equal((await blue.does("GET /quota")).used.disk, 8);
  assert.equal((await blue.send("GET /quota?token=root")).status, 403);
  assert.equal((await admin.send("GET /quota?group=none")).status, 404);
});

Deno.test("a disk quota from 0.3 ignores snapshots until it is resized", async () => {
  const { text, id, hash } = newToken();
  const scope = { name: "navy*", limits: { disk: 16 } };
  await using started = await teamScene({
    async prepare(root, { key }) {
      const token = { id, hash, name: "old", created: Date.now(), expires: Date.now() + 3_600_000, by: "" };
      const list = signList(
        { number: 1, tokens: [{ ...token, role: "operator", scope }], revoked: [] },
        CLUSTER,
        key,
      );
      await Deno.mkdir(`${root}/.virtxd/access`, { recursive: true });
      for (const name of ["1", "latest"]) {
        await Deno.writeTextFile(`${root}/.virtxd/access/${name}.json`, list);
      }
    },
  });
  const { host, admin } = started;
  const old = started.userOf(text);
  const vm = await old.does("POST /vms", defined("navy1"));
  await run("qemu-io", "-c", "write -P 7 0 6M", host.root.at("ds/navy1.qcow2"));
  await admin.does(`POST /vms/${vm}/snapshots`, { name: "one" });

  await admin.does("PUT /tokens/old", { scope: { limits: { vms: 5, disk: 16 } } });
  await old.does("POST /vms", defined("navy2"));
  const { used, space } = await admin.does("GET /quota?token=old");
  assert.deepEqual([used.disk, space.ignoressnapshots], [16, true]);
  const snapshot = [`POST /vms/${vm}/snapshots`, { name: "two" }] as const;
  assert.match((await old.send(...snapshot)).text, /a snapshot would not count towards it; it does once/);

  await admin.does("PUT /tokens/old", { scope: { limits: { disk: 30 } } });
  assert.match((await old.send("POST /vms", defined("navy3"))).text, /snapshots 7 MiB/);
  await old.does(...snapshot);
});
