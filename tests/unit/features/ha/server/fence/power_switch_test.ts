// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { connectToDevice } from "../../../../../../lib/pki/device_tls.ts";
import {
  type PowerSwitch,
  powerSwitchOf,
} from "../../../../../../lib/features/ha/server/fence/power_switch.ts";
import { deviceAddress, type FenceDevice, isSystem } from "../../../../../../lib/model/cluster/fence.ts";
import { VirtxError } from "../../../../../../lib/model/error.ts";
import { until } from "../../../../../../scripts/lab/until.ts";
import { BMC_PASSWORD, BMC_USER, emptyMachine, IpmiBmc, RedfishBmc } from "../../../../../support/bmc.ts";
import { TempDir } from "../../../../../support/temp_dir.ts";
import { impostorsAnswer } from "../../../../peers/support/impostor.ts";
import { asVersion1, respelled, securedHost } from "../../../../pki/support/credentials.ts";
import { certified } from "../../../../pki/support/people.ts";

const UUID = "00112233-4455-6677-8899-aabbccddeeff";

function open(address: string, more: Partial<FenceDevice> = {}, password = BMC_PASSWORD) {
  return powerSwitchOf(
    { host: UUID, system: UUID, address, user: BMC_USER, poweron: false, ...more },
    password,
  );
}

async function switchOffAndOn(power: PowerSwitch): Promise<void> {
  assert.equal(await power.state(), "on");
  for (const to of ["off", "on"] as const) {
    await power.turn(to);
    await until(`the power to be ${to}`, async () => await power.state() === to || undefined, 60_000);
  }
}

Deno.test("an address has a protocol, a host and a port, and nothing else", () => {
  assert.deepEqual(deviceAddress("redfish://bmc-2.lan"), {
    protocol: "redfish",
    hostname: "bmc-2.lan",
    port: 443,
  });
  assert.deepEqual(deviceAddress("ipmi://[fd00::2]:624"), {
    protocol: "ipmi",
    hostname: "fd00::2",
    port: 624,
  });
  for (
    const text of ["bmc", "http://bmc", "ipmi://-oProxy", "redfish://a@b", "redfish://b/x", "ipmi://b:65536"]
  ) {
    assert.equal(deviceAddress(text), undefined, text);
  }
});

Deno.test("a machine is known by its UUID in each order of bytes that firmware uses", () => {
  for (
    const told of [UUID.toUpperCase(), "33221100554477668899aabbccddeeff", "ffeeddccbbaa99887766554433221100"]
  ) {
    assert.ok(isSystem(told, UUID), told);
  }
  for (const told of ["", "0".repeat(32), UUID.replace("ff", "fe")]) assert.ok(!isSystem(told, UUID), told);
});

Deno.test("Redfish switches the one machine of a chassis that has the UUID", async () => {
  const [neighbour, machine] = [emptyMachine(), emptyMachine(UUID)];
  await using bmc = await RedfishBmc.start([neighbour, machine]);
  const power = await open(bmc.address, { fingerprint: bmc.fingerprint.replaceAll(":", "").toLowerCase() });
  await switchOffAndOn(power);
  bmc.machines = [machine, neighbour]; // the blades were swapped
  await assert.rejects(power.turn("off"), { message: new RegExp(`another machine: .*${neighbour.uuid}`) });
  await power.turn("off");
  assert.deepEqual([await neighbour.isOn(), bmc.resets], [true, ["ForceOff", "On", "ForceOff"]]);
});

Deno.test("a device that is not trusted never gets the password", async () => {
  const [authority, other] = [await certified("authority"), await certified("other")];
  const identity = await certified("bmc", { by: authority, names: ["127.0.0.1"] });
  const misnamed = await certified("bmc", { by: authority, names: ["192.0.2.1"] });
  await using bmc = await RedfishBmc.start([emptyMachine(UUID)], { identity });
  await using elsewhere = await RedfishBmc.start([emptyMachine(UUID)], { identity: misnamed });
  const refused = async (at: RedfishBmc, trust: Partial<FenceDevice>, message: RegExp) =>
    await assert.rejects((await open(at.address, trust)).state(), { message });
  await refused(bmc, {}, new RegExp(`not known; .* ${bmc.fingerprint}$`));
  await refused(bmc, { fingerprint: elsewhere.fingerprint }, /not the pinned one/);
  await refused(bmc, { authority: other.cert }, /certificate/);
  await refused(elsewhere, { authority: authority.cert }, /name/);
  assert.deepEqual([...bmc.requests, ...elsewhere.requests], []);
  assert.equal(await (await open(bmc.address, { authority: authority.cert })).state(), "on");
});

Deno.test("a pinned certificate is of no use to a server that lacks its key", async () => {
  const { certificate: cert } = (await securedHost({ host: UUID })).credentials;
  for (
    const [which, copy] of Object.entries({ "as it is": cert, old: asVersion1(cert), ...respelled(cert) })
  ) {
    await using impostor = createServer((socket) => {
      socket.on("error", () => {}).resume();
      socket.once("data", (hello: Buffer) => socket.write(impostorsAnswer(hello, copy, "")));
    });
    await once(impostor.listen(0, "127.0.0.1"), "listening");
    const { port } = impostor.address() as AddressInfo;
    const fingerprint = new X509Certificate(which === "old" ? copy : cert).fingerprint256;
    const connecting = connectToDevice(
      { hostname: "127.0.0.1", port },
      { fingerprint },
      new AbortController().signal,
    );
    await assert.rejects(connecting.then((socket) => socket.destroy()), { message: /certificate/ }, which);
  }
});

Deno.test("no answer of a Redfish device but Off counts as off", async () => {
  await using bmc = await RedfishBmc.start([emptyMachine(UUID)]);
  const trust = { fingerprint: bmc.fingerprint };
  const stateWith = async (answer: () => Response, path = /Embedded/) => {
    bmc.answer = (asked) => path.test(asked) ? answer() : undefined;
    return await (await open(bmc.address, trust)).state();
  };
  assert.equal(await stateWith(() => Response.json({ UUID, PowerState: "PoweringOff" })), "changing");
  await assert.rejects(stateWith(() => Response.json({ UUID, PowerState: null })), /does not report/);
  await assert.rejects(stateWith(() => Response.json({ PowerState: "Off" })), /reports no UUID/);
  await assert.rejects(stateWith(() => new Response("<html>")), /reports no UUID/);
  await assert.rejects(stateWith(() => new Response("x".repeat(2 << 20))), /too long/);
  await assert.rejects(stateWith(() => Response.redirect("https://192.0.2.1/")), /status 302/);
  const foreign = { Members: [{ "@odata.id": "@192.0.2.1/redfish/v1" }, null] };
  await assert.rejects(stateWith(() => Response.json(foreign), /Systems$/), /reports no UUID/);
  await assert.rejects((await open(bmc.address, trust, "wrong")).state(), /rejected the user/);
});

Deno.test("Redfish follows redirects, but only a few, and only within the device's service", async () => {
  await using bmc = await RedfishBmc.start([emptyMachine(UUID)]);
  await using other = await RedfishBmc.start([emptyMachine(UUID)], { identity: bmc.identity });
  const power = await open(bmc.address, { fingerprint: bmc.fingerprint });
  const redirect = (location: string) => new Response(null, { status: 308, headers: { location } });
  bmc.answer = (path) => path.endsWith("/") ? undefined : redirect(`${path}/`);
  await switchOffAndOn(power);
  assert.deepEqual(bmc.resets, ["ForceOff", "On"]);

  const elsewhere = `${other.address.replace("redfish", "https")}/redfish/v1/Systems`;
  for (
    const [to, requests] of Object.entries({ [elsewhere]: 1, "/redfish/../login": 1, "/redfish/loop": 4 })
  ) {
    bmc.requests.length = 0;
    bmc.answer = () => redirect(to);
    await assert.rejects(power.state(), /status 308/);
    assert.equal(bmc.requests.length, requests, to);
  }
  assert.deepEqual(other.requests, []);
});

Deno.test("Redfish repeats a command that a busy device refused, while it is still wanted", async () => {
  await using bmc = await RedfishBmc.start([emptyMachine(UUID)]);
  const power = await open(bmc.address, { fingerprint: bmc.fingerprint });
  let posts = 0;
  bmc.answer = (path) =>
    path.endsWith("Reset") && ++posts <= 2 ? new Response(null, { status: 503 }) : undefined;
  const veto = new VirtxError("conflict", "recovered");
  await assert.rejects(power.turn("off", () => posts > 0 ? Promise.reject(veto) : Promise.resolve()), veto);
  assert.equal(posts, 1);
  await power.turn("off");
  assert.deepEqual(bmc.resets, ["ForceOff"]);
});

Deno.test("a device that refuses its DNS name is reported with a remedy", async () => {
  await using bmc = await RedfishBmc.start([emptyMachine(UUID)]);
  bmc.answer = () => new Response(null, { status: 400 });
  const power = await open(bmc.address.replace("127.0.0.1", "localhost"), { fingerprint: bmc.fingerprint });
  await assert.rejects(power.state(), /status 400; try its IP address/);
});

Deno.test("a device with only outdated ciphers is reported as that", async () => {
  await using dir = await TempDir.create();
  const { cert, key } = await certified("bmc");
  await Deno.writeTextFile(dir.at("bmc.pem"), `${cert}\n${key}`);
  await using server = new Deno.Command("openssl", {
    args: "s_server -www -accept 127.0.0.1:0 -tls1_2 -cipher ECDHE-ECDSA-AES128-SHA -cert bmc.pem".split(" "),
    cwd: dir.path,
    stdout: "piped",
    stderr: "null",
  }).spawn();
  let said = "";
  for await (const text of server.stdout.pipeThrough(new TextDecoderStream())) {
    if (/ACCEPT .*\n/.test(said += text)) break;
  }
  const power = await open(`redfish://${/ACCEPT (.*)/.exec(said)?.[1]}`);
  await assert.rejects(power.state(), /no common TLS version or cipher/);
});

Deno.test("IPMI switches its machine, and no other", async () => {
  await using redfish = await RedfishBmc.start([emptyMachine(UUID)]);
  await using bmc = await IpmiBmc.start(redfish);
  const stranger = await open(bmc.address, { system: crypto.randomUUID() });
  await assert.rejects(stranger.turn("off"), { message: new RegExp(`another machine: .*${UUID}`) });
  await assert.rejects((await open(bmc.address, {}, "wrong")).state(), /rejected the user/);
  assert.deepEqual(redfish.resets, []);
  await switchOffAndOn(await open(bmc.address));
});
