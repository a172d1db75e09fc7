// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Invitations, inviteLocally } from "../../../lib/pki/invitations.ts";
import { CaHosts } from "../access/support/ca_hosts.ts";

const MINUTE_MS = 60_000;
const FIRST = { host: "2", name: "virt2", request: "a" };
const SECOND = { host: "3", name: "virt3", request: "b" };
const nothing = () => {};

async function withInvitations(
  test: (invitations: Invitations, sleep: (minutes: number) => void, other: Invitations) => Promise<void>,
): Promise<void> {
  await using all = await CaHosts.shared(2);
  const at = (n: number) => new Invitations(all.host(n).ca, all.dir.at(`invitations${n}`), () => all.now);
  await test(at(1), (minutes) => all.now += minutes * MINUTE_MS, at(2));
}

Deno.test("an invitation is for the host that uses it first, which may repeat its request", () =>
  withInvitations(async (invitations) => {
    const secret = await invitations.create();
    const uses: boolean[] = [];
    for (const _ of ["first", "again"]) {
      await invitations.use(secret, FIRST, (isFirst) => void uses.push(isFirst));
    }
    assert.deepEqual(uses, [true, false]);
    await assert.rejects(invitations.use(secret, SECOND, nothing), {
      code: "denied",
      message: /used by virt2/,
    });
  }));

Deno.test("one of two hosts that use an invitation at different holders at once is refused", () =>
  withInvitations(async (invitations, _, other) => {
    const secret = await invitations.create();
    const results = await Promise.allSettled(
      [invitations.use(secret, FIRST, nothing), other.use(secret, SECOND, nothing)],
    );
    assert.deepEqual(results.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
  }));

Deno.test("an invitation expires after 15 minutes, and the reason is known for a day", () =>
  withInvitations(async (invitations, sleep) => {
    const secret = await invitations.create();
    sleep(16);
    await assert.rejects(invitations.use(secret, FIRST, nothing), {
      code: "denied",
      message: /expired 1 min ago/,
    });
    await invitations.create();
    await assert.rejects(invitations.use(secret, FIRST, nothing), { message: /expired/ });
    sleep(25 * 60);
    await invitations.create();
    await assert.rejects(invitations.use(secret, FIRST, nothing), { message: /not from this cluster/ });
  }));

Deno.test("a host that must not join does not use up its invitation", () =>
  withInvitations(async (invitations) => {
    const secret = await invitations.create();
    await assert.rejects(
      invitations.use(secret, FIRST, () => {
        throw new Error("its name is taken");
      }),
      /its name is taken/,
    );
    await invitations.use(secret, SECOND, nothing);
  }));

Deno.test("any holder honours an invitation, and knows when that of virtxd init is used", () =>
  withInvitations(async (invitations, _, other) => {
    await other.use(await invitations.create(), FIRST, nothing);
    const secret = await inviteLocally(invitations.directory, Date.now());
    await invitations.use(secret, SECOND, nothing);
    for (const at of [invitations, other]) {
      await assert.rejects(at.use(secret, FIRST, nothing), /used by virt3/);
    }
  }));

Deno.test("a guessed secret is refused, and the files do not have the secrets", () =>
  withInvitations(async (invitations) => {
    const shared = (await invitations.create()).toHex();
    assert.ok(!JSON.stringify(invitations.ca.state).includes(shared));
    const secret = await inviteLocally(invitations.directory, Date.now());
    await assert.rejects(invitations.use(new Uint8Array(16), FIRST, nothing), { code: "denied" });
    const hex = Buffer.from(secret).toString("hex");
    for await (const { name } of Deno.readDir(invitations.directory)) {
      const path = `${invitations.directory}/${name}`;
      assert.ok(!name.includes(hex) && !(await Deno.readTextFile(path)).includes(hex));
      assert.equal((await Deno.stat(path)).mode, 0o100600);
    }
  }));

Deno.test("an invitation is listed as open until it is used or has expired", () =>
  withInvitations(async (invitations, sleep) => {
    const secret = await invitations.create();
    await inviteLocally(invitations.directory, invitations.clock());
    assert.equal((await invitations.open()).length, 2);
    await invitations.use(secret, FIRST, nothing);
    assert.deepEqual(await invitations.open(), [invitations.clock() + 15 * MINUTE_MS]);
    sleep(15);
    assert.deepEqual(await invitations.open(), []);
  }));
