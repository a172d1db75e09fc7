// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { wasRemoved } from "../../../lib/access/removal.ts";
import { readSignedList, signList } from "../../../lib/access/signed_list.ts";
import { newToken } from "../../../lib/access/token.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { foundAuthority } from "../../../lib/pki/authority.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { Tree } from "../../../lib/posix/tree.ts";
import { delay } from "../../../lib/std/delay.ts";
import { eventually } from "../../support/monitored_host.ts";
import { StaleFiles } from "../../support/stale_files.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { CLUSTER, HOST, securedHost } from "../pki/support/credentials.ts";
import { type AccessHost, AccessHosts, READ_MS } from "./support/access_hosts.ts";

const DAY_MS = 86_400_000;
const OTHER_CLUSTER = "7c3d1f5e-0000-4000-8000-00000000c1a6";

async function create(
  { access }: AccessHost,
  name = "ci",
  expires = Date.now() + DAY_MS,
): Promise<string> {
  return (await access.createToken({ name, role: "viewer", expires, by: "local" })).text;
}

async function exists(path: string): Promise<boolean> {
  return await Deno.stat(path).then(() => true, () => false);
}

/** The path of the list with the highest number. */
async function newestOf(hosts: AccessHosts): Promise<string> {
  const names = await Array.fromAsync(
    Deno.readDir(hosts.dir.at(".virtxd/access")),
    ({ name }) => parseInt(name),
  );
  return hosts.path(Math.max(...names.filter((number) => number > 0)));
}

Deno.test("all hosts learn which block devices VMs may use, and keep that over a restart", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const learned: (readonly string[])[] = [];
  const onDevices = (patterns: readonly string[]) => void learned.push(patterns);
  {
    await using _other = await hosts.open({ name: "virt2", onDevices });
    await signer.access.allowDevices("600a0980*");
    await signer.access.allowDevices("600a0980*");
    await signer.access.allowDevices("/dev/drbd/by-res/*/0");
    await eventually("the other host to know them", () => learned.at(-1)?.length === 2);
  }
  await Deno.remove(hosts.path("latest"));
  learned.length = 0;
  await using other = await hosts.open({ name: "virt2", onDevices });
  assert.deepEqual(learned[0], ["/dev/drbd/by-res/*/0", "600a0980*"]);
  await signer.access.forbidDevices("600a0980*");
  await assert.rejects(signer.access.forbidDevices("600a0980*"), { kind: "not_found" });
  await eventually("the other host to forbid them", () => other.access.devices.length === 1);
});

Deno.test("a token is for its user, on every host, until it is revoked", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await eventually("the first list", () => signer.lines.length > 0 && exists(hosts.path("latest")));
  await using other = await hosts.open({ name: "virt2", files: new StaleFiles() });
  const token = await create(signer);
  const user = { kind: "user", name: "ci", role: "viewer", login: { token: signer.access.tokens[0]?.id } };
  assert.deepEqual(signer.access.userOf(token), user);
  await eventually("the other host to know it", () => other.access.userOf(token) !== undefined);
  assert.deepEqual(other.access.userOf(token), user);

  const forged = token.replace(/.$/, (digit) => digit === "0" ? "1" : "0");
  for (const text of [forged, token.toUpperCase(), `${token}0`, token.slice(0, 16), "", "vxt_"]) {
    assert.equal(signer.access.userOf(text), undefined, text);
  }
  await signer.access.revokeToken("ci");
  assert.equal(signer.access.userOf(token), undefined);
  await eventually("the other host to refuse it", () => other.access.userOf(token) === undefined);
});

Deno.test("a token that another host has just made is known as soon as it is used", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await eventually("the first list", () => signer.lines.length > 0 && exists(hosts.path("latest")));
  await using other = await hosts.open({ name: "virt2", readMs: 3_600_000 });
  for (const name of ["first", "second"]) {
    const token = await create(signer, name);
    assert.equal(other.access.userOf(token), undefined);
    await other.access.learn(token);
    assert.equal(other.access.userOf(token)?.kind, "user");
    assert.equal(other.access.learn(token), undefined, "a known token waits for nothing");
  }
  assert.equal(other.access.learn("garbage"), undefined);
  const unknown = newToken().text;
  assert.equal(other.access.learn(unknown), other.access.learn(newToken().text), "one read is for all");
  await other.access.learn(unknown);
  assert.equal(other.access.userOf(unknown), undefined);
});

Deno.test("a token ends when it expires, and then its name is free again", async () => {
  await using hosts = await AccessHosts.create();
  let now = Date.now();
  await using signer = await hosts.open({ isSigner: true, clock: () => now });
  const token = await create(signer, "ci", now + DAY_MS);
  assert.ok(signer.access.userOf(token));
  await assert.rejects(create(signer, "ci", now + DAY_MS), { code: "token_exists" });
  now += DAY_MS;
  assert.equal(signer.access.userOf(token), undefined);
  assert.deepEqual(signer.access.tokens, []);
  const [, id = ""] = (await create(signer, "ci", now + DAY_MS)).split("_");
  await signer.access.revokeToken(id);
  await assert.rejects(signer.access.revokeToken("ci"), { code: "no_such_token" });
});

Deno.test("a clock that is ahead while a token is made ends no other token", async () => {
  await using hosts = await AccessHosts.create();
  let ahead = 0;
  await using signer = await hosts.open({ isSigner: true, clock: () => Date.now() + ahead });
  const token = await create(signer);
  ahead = 400 * DAY_MS;
  await create(signer, "other", Date.now() + ahead + DAY_MS);
  assert.equal(signer.access.userOf(token), undefined);
  ahead = 0;
  assert.equal(signer.access.userOf(token)?.name, "ci");
  await signer.access.revokeToken("ci");
  assert.equal(signer.access.userOf(token), undefined);
});

Deno.test("a change that was decided when its host was killed is in force after the restart", async () => {
  await using hosts = await AccessHosts.create();
  let token: string, earlier: string, memory: string;
  {
    await using signer = await hosts.open({ isSigner: true });
    token = await create(signer);
    [earlier, memory] = [await Deno.readTextFile(hosts.path("latest")), signer.memory];
    await signer.access.revokeToken("ci");
  }
  const later = await Deno.readTextFile(hosts.path("latest"));
  for (const remembered of [earlier, later]) {
    await Deno.writeTextFile(hosts.path("latest"), earlier);
    await Deno.writeTextFile(memory, remembered);
    await using signer = await hosts.open({ isSigner: true });
    await signer.access.list.refresh();
    assert.equal(signer.access.userOf(token), undefined);
    assert.equal(await Deno.readTextFile(hosts.path("latest")), later);
    assert.doesNotMatch(JSON.stringify(signer.lines), /somebody has tried/);
  }
});

Deno.test("closing waits for a slow read, which would publish the list again", async () => {
  await using hosts = await AccessHosts.create();
  let open = 0;
  const files = new class extends LocalFiles {
    override async read(path: string, limitBytes: number) {
      open++;
      await delay(1_500);
      return await super.read(path, limitBytes).finally(() => open--);
    }
  }();
  await Deno.mkdir(hosts.dir.at(".virtxd/access"), { recursive: true });
  {
    await using _host = await hosts.open({ files });
    await eventually("a read", () => open > 0);
  }
  assert.equal(open, 0);
});

Deno.test("closing waits for the reads that requests have started, and none starts afterwards", async () => {
  await using hosts = await AccessHosts.create();
  let started = 0;
  let ended = 0;
  const files = new class extends LocalFiles {
    override async read(path: string, limitBytes: number) {
      started++;
      await delay(100);
      return await super.read(path, limitBytes).finally(() => ended++);
    }
  }();
  await Deno.mkdir(hosts.dir.at(".virtxd/access"), { recursive: true });
  const host = await hosts.open({ files });
  const queued = [host.access.refresh(), host.access.refresh()];
  await host[Symbol.asyncDispose]();
  const endedAtClose = ended;
  await Promise.all([...queued, host.access.refresh()]);
  assert.equal(started, endedAtClose);
});

Deno.test("no file has the text of a token", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const [, , secret = ""] = (await create(signer)).split("_");
  for (const path of [hosts.path("latest"), await newestOf(hosts), signer.memory]) {
    const text = await Deno.readTextFile(path);
    assert.match(text, /"name\\":\\"ci\\"/, path);
    assert.ok(!text.includes(secret), path);
    assert.equal(((await Deno.stat(path)).mode ?? 0) & 0o077, 0, path);
  }
  assert.doesNotMatch(JSON.stringify(signer.lines), new RegExp(secret));
});

Deno.test("only the host with the authority's key can change who has access", async () => {
  await using hosts = await AccessHosts.create();
  await using host = await hosts.open();
  await assert.rejects(create(host), {
    kind: "unavailable",
    message: /no reachable host holds the cluster CA/,
  });
  await assert.rejects(Deno.stat(hosts.path("latest")), Deno.errors.NotFound);
});

Deno.test("a list that is not the latest one of the cluster changes nothing, is reported, and is replaced", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const revoked = await create(signer, "gone");
  const early = await Deno.readTextFile(hosts.path("latest"));
  await signer.access.revokeToken("gone");
  const token = await create(signer, "ci");
  const latest = await Deno.readTextFile(hosts.path("latest"));
  const { credentials } = await securedHost({ authority: hosts.authority });
  const list = readSignedList(latest, credentials);
  const next = { ...list, number: list.number + 1, tokens: [] };
  const stranger = await foundAuthority(CLUSTER, Date.now());
  const { signature: _, ...unsigned } = JSON.parse(latest);
  const bad: Record<string, string> = {
    "earlier": early,
    "of another authority": signList(next, CLUSTER, stranger.key),
    "of another cluster": signList(next, OTHER_CLUSTER, hosts.authority.key),
    "unsigned": JSON.stringify(unsigned),
    "changed": latest.replace("viewer", "admin "),
    "half-written": latest.slice(0, latest.length / 2),
    "empty": "",
    "of a later format": JSON.stringify({ ...JSON.parse(latest), format: 2 }),
    "huge": " ".repeat(5 << 20),
  };
  await using other = await hosts.open({ name: "virt2" });
  await eventually("the other host to know the token", () => other.access.userOf(token) !== undefined);
  const complaints = () => [...signer.lines, ...other.lines].filter(({ level }) => level === "error").length;
  for (const [what, text] of Object.entries(bad)) {
    const before = complaints();
    await Deno.writeTextFile(hosts.path("latest"), text);
    await eventually(`the list ${what} to be reported`, () => complaints() > before);
    await eventually(`the list ${what} to be replaced`, async () => {
      return await Deno.readTextFile(hosts.path("latest")) === latest;
    });
    for (const { access, health } of [signer, other]) {
      await eventually("all to be well", () => health.conditions.length === 0);
      assert.equal(access.userOf(revoked), undefined, what);
      assert.equal(access.userOf(token)?.role, "viewer", what);
    }
  }
  await Deno.remove(hosts.path("latest"));
  await eventually("the missing list to be written again", async () => {
    return await Deno.readTextFile(hosts.path("latest")).catch(() => "") === latest;
  });
});

Deno.test("something else than a file in the place of the list is replaced as well", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await create(signer);
  const path = hosts.path("latest");
  const latest = await Deno.readTextFile(path);
  for (const args of [["ln", "-s", "/dev/zero"], ["ln", "-s", signer.memory], ["mkfifo"], ["mkdir"]]) {
    await Deno.remove(path);
    const [program = "", ...rest] = args;
    // Another host may have been faster.
    await new Deno.Command(program, { args: [...rest, path], stderr: "null" }).output();
    await eventually(`what ${program} has made to be replaced`, async () => {
      const found = await Deno.lstat(path).catch(() => undefined); // it is being replaced
      return found?.isFile === true && await Deno.readTextFile(path) === latest;
    });
  }
  await eventually("all to be well", () => signer.health.conditions.length === 0);
});

Deno.test("a token can be revoked by its text, which may be in a log then", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const [token, other] = [await create(signer), await create(signer, "other")];
  await signer.access.revokeToken(token);
  assert.deepEqual([signer.access.userOf(token), signer.access.userOf(other)?.name], [undefined, "other"]);
});

Deno.test("a host is revoked although the clock was ahead when it got its certificate", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const host = numberedUuid(5);
  const { credentials } = await securedHost({ authority: hosts.authority, host, now: Date.now() + DAY_MS });
  signer.credentials.meet(credentials);
  await signer.access.revokeHost(host);
  assert.ok(signer.credentials.isRevoked(credentials));
});

Deno.test("a removed host that joins again can tell that its credentials are no longer enough", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const now = Date.now();
  const credentialsAt = async (now: number) =>
    (await securedHost({ authority: hosts.authority, host: numberedUuid(5), now })).credentials;
  const [before, after] = [await credentialsAt(now - DAY_MS), await credentialsAt(now + DAY_MS)];
  const tree = new Tree(hosts.dir.path, new LocalFiles());
  assert.equal(await wasRemoved(tree, before), false);
  await signer.access.revokeHost(before.host);
  const removed = [before, after, signer.credentials.current].map((credentials) =>
    wasRemoved(tree, credentials)
  );
  assert.deepEqual(await Promise.all(removed), [true, false, false]);
});

Deno.test("an authority that replaces another signs who has access again", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await using other = await hosts.open({ name: "virt2" });
  const token = await create(signer);
  const latest = async () => await Deno.readTextFile(hosts.path("latest"));

  const next = await foundAuthority(CLUSTER, Date.now());
  const trusted = next.certificate + hosts.authority.certificate;
  for (const { credentials } of [signer, other]) credentials.replace({ ...credentials.current, trusted });
  hosts.authority = next;
  await signer.access.list.change("Cannot sign", (list) => ({ ...list }));
  const after = await latest();
  const { tokens } = readSignedList(after, { trusted: next.certificate, cluster: CLUSTER });
  assert.deepEqual(tokens.map(({ name }) => name), ["ci"]);
  await eventually("the other host to remember it", async () => {
    return await Deno.readTextFile(other.memory).catch(() => "") === after;
  });
  assert.ok(other.access.userOf(token));
});

Deno.test("a host that was removed, and has missed a new authority, does not bring back an earlier list", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await create(signer);
  const old = hosts.authority;
  await using removed = await hosts.open({ name: "virt2", host: numberedUuid(2) });
  {
    await using off = await hosts.open({ name: "virt3", host: numberedUuid(3) });
    await eventually("the host to remember the list", () => exists(off.memory));
  }
  await signer.access.revokeHost(numberedUuid(2));
  await signer.access.revokeHost(numberedUuid(3));
  const { credentials } = removed;
  await eventually("the host to know that it is out", () => credentials.isRevoked(credentials.current));

  const next = await foundAuthority(CLUSTER, Date.now());
  hosts.authority = next;
  signer.credentials.replace({
    ...signer.credentials.current,
    trusted: next.certificate + old.certificate,
  });
  await signer.access.list.change("Cannot sign", (list) => ({ ...list }));
  hosts.authority = old;
  await using back = await hosts.open({ name: "virt3", host: numberedUuid(3) });
  for (const { health } of [removed, back]) {
    await eventually("the list to be refused", () => health.conditions.length > 0);
  }
  await delay(20 * READ_MS); // nothing may happen while all hosts read the list again and again
  assert.deepEqual(signer.lines.filter(({ level }) => level === "error"), []);
  const tree = new Tree(hosts.dir.path, new LocalFiles());
  assert.ok(await wasRemoved(tree, back.credentials.current));
});

Deno.test("a host that reads while it writes does not take its own change for a forgery", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  for (let n = 0; n < 10; n++) {
    const reads = async () => {
      for (let times = 0; times < 10; times++) await signer.access.refresh();
    };
    await Promise.all([create(signer, `robot-${n}`), reads()]);
  }
  assert.deepEqual(signer.lines.filter(({ level }) => level === "error"), []);
});

Deno.test("two writers at the same instant both succeed, one after the other", async () => {
  await using hosts = await AccessHosts.create();
  await using first = await hosts.open({ isSigner: true });
  await using second = await hosts.open({ name: "virt2", isSigner: true });
  const names = Array.from({ length: 6 }, (_, at) => `robot-${at}`);
  await Promise.all(names.map((name, at) => create(at % 2 === 0 ? first : second, name)));
  for (const { access } of [first, second]) {
    await eventually("all tokens to be known", () => access.tokens.length === names.length);
    assert.deepEqual(access.tokens.map(({ name }) => name).toSorted(), names);
  }
});

Deno.test("a change that another writer builds on at once succeeds, and is applied once", async () => {
  await using hosts = await AccessHosts.create();
  let overtake = (): Promise<unknown> => Promise.resolve();
  const files = new class extends LocalFiles {
    override async link(from: string, to: string) {
      await super.link(from, to);
      await overtake();
    }
  }();
  await using first = await hosts.open({ isSigner: true, files });
  await create(first, "a");
  await using second = await hosts.open({ name: "virt2", isSigner: true });
  overtake = () => create(second, "c");
  const token = await create(first, "b");
  for (const { access } of [first, second]) {
    assert.ok(access.userOf(token));
    assert.deepEqual(access.tokens.map(({ name }) => name), ["a", "b", "c"]);
  }
});

Deno.test("a file in the place of the next list does not keep the writer from its work", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await create(signer, "first");
  for (const number of [3, 4, 9]) await Deno.writeTextFile(hosts.path(number), "{}");
  const token = await create(signer, "second");
  assert.ok(signer.access.userOf(token));
  await using other = await hosts.open({ name: "virt2" });
  await eventually("the other host to know it", () => other.access.userOf(token) !== undefined);
});

/** Storage that can go away, as RemoteFiles reports it. */
class LostFiles extends LocalFiles {
  isLost = false;

  override async read(path: string, limitBytes: number) {
    if (this.isLost) throw new VirtxError("storage_unavailable", "storage has not answered for 7 s");
    return await super.read(path, limitBytes);
  }
}

Deno.test("while the storage does not answer, a host goes on with what it knows, also after a restart, and says so", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const [token, revoked] = [await create(signer, "ci"), await create(signer, "gone")];
  const files = new LostFiles();
  {
    await using host = await hosts.open({ name: "virt2", files });
    await eventually("the host to know both", () => host.access.tokens.length === 2);
    files.isLost = true;
    await eventually("the host to complain", () => host.health.conditions.length > 0);
    assert.match(host.health.conditions[0]?.reason ?? "", /still accepted: storage has not answered/);
    assert.ok(host.access.userOf(token));
  }
  await signer.access.revokeToken("gone");
  await using host = await hosts.open({ name: "virt2", files });
  assert.ok(host.access.userOf(token));
  assert.ok(host.access.userOf(revoked), "it cannot know better");
  files.isLost = false;
  await eventually("the revocation to arrive", () => host.access.userOf(revoked) === undefined);
  await eventually("all to be well", () => host.health.conditions.length === 0);
});

Deno.test("a host that restarts does not take an earlier list for the latest one", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const revoked = await create(signer, "gone");
  const early = await Deno.readTextFile(hosts.path("latest"));
  await signer.access.revokeToken("gone");
  {
    await using host = await hosts.open({ name: "virt2" });
    await eventually("the host to read the list", () => host.lines.length > 0);
    await eventually(
      "the host to remember it",
      () => exists(host.memory),
    );
  }
  await signer[Symbol.asyncDispose]();
  await Deno.writeTextFile(hosts.path("latest"), early);
  await using host = await hosts.open({ name: "virt2" });
  assert.equal(host.access.userOf(revoked), undefined);
  await eventually("the latest list to be there again", async () => {
    return await Deno.readTextFile(hosts.path("latest")) !== early;
  });
  assert.equal(host.access.userOf(revoked), undefined);
});

Deno.test("a host that was removed is revoked everywhere, until it joins again", async () => {
  await using hosts = await AccessHosts.create();
  const now = Date.now();
  await using signer = await hosts.open({ isSigner: true });
  await using other = await hosts.open({ name: "virt2" });
  const { credentials: removed } = await securedHost({ authority: hosts.authority, now });
  await signer.access.revokeHost(HOST);
  await eventually("the other host to know", () => other.credentials.isRevoked(removed));
  const { credentials: again } = await securedHost({ authority: hosts.authority, now: now + DAY_MS });
  assert.ok(!other.credentials.isRevoked(again));
});
