// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TOO_OLD_COMMIT, versionBefore } from "../../support/version_before.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { pairVault } from "../../../lab/support/vault_sites.ts";

const TOO_OLD = /runs\s+a\s+virtxd\s+older\s+than\s+0\.7\.0;\s+upgrade\s+all\s+of\s+its\s+hosts/;

Deno.test("a remote, a vault or a source of 0.6.0 is refused until it is upgraded", async (t) => {
  await using sites = await TwoSites.up(2, { executable: await versionBefore(TOO_OLD_COMMIT) });
  const step = dependentSteps(t);
  const a = sites.desk(1);
  const b = sites.desk(2);
  const upgrade = async (n: number) => await (await sites.withoutDaemon(n))[Symbol.asyncDispose]();
  const create = (name: string) =>
    `virtx vm create --name ${name} --cpu-model maximum --memory 64MiB --disk size=1MiB`;
  const replicate = (name: string, remote: string) =>
    `${create(name)} && virtx vm replicate ${name} --to ${remote} --every 1d && virtx replica sync ${name}`;
  /** The command by which the other site accepts an invitation of site `n`. */
  const accepting = async (n: number, kind: string) => {
    const { token, address } = JSON.parse(await sites.desk(n).must(`virtx ${kind} invite other -o json`));
    return `virtx ${kind} add another ${token} ${address}`;
  };
  const stateOf = async (n: number, kind: string, name: string) =>
    JSON.parse(await sites.desk(n).must(`virtx ${kind} list -o json`))
      .find((item: { name: string }) => item.name === name)?.state;

  await a.must(`${replicate("web", "b")} && virtx vm backup web && ${create("new")}`);
  await b.must(`${replicate("db", "a")} && ${replicate("mail", "a")} && virtx vm backup db`);
  await b.must("virtx remote update a --share viewer");
  await pairVault(sites, { vault: 1, name: "old" });
  await pairVault(sites, { vault: 2, name: "current" });
  await upgrade(1);

  await step("neither side can pair, and no invitation is used up", async () => {
    for (const kind of ["remote", "vault"]) {
      for (const [inviting, invited] of [[1, 2], [2, 1]] as const) {
        await sites.refuses(invited, await accepting(inviting, kind), TOO_OLD);
        assert.equal(await stateOf(inviting, kind, "other"), "invited");
        assert.equal(await stateOf(invited, kind, "another"), undefined);
        await sites.desk(inviting).must(`virtx ${kind} delete other --yes`);
      }
    }
  });

  await step("nothing is replicated, moved, shared or pulled, and the problems say why", async () => {
    await a.must("virtx vm start web");
    await sites.refuses(1, "virtx vm replicate new --to b", TOO_OLD);
    assert.equal(await sites.replica(1, "new"), undefined);
    await sites.refuses(1, "virtx replica sync web", TOO_OLD);
    await sites.refuses(1, "virtx vm switchover web --force --yes", TOO_OLD);
    assert.match(await a.must("virtx vm get web --state -o 'template={state}'"), /running/);
    await sites.refuses(1, "virtx remote login b", TOO_OLD);
    await sites.refuses(1, "virtx vault pull old", TOO_OLD);
    await sites.refuses(2, "virtx replica sync db", TOO_OLD);
    await sites.refuses(2, "virtx vm switchover db --yes", TOO_OLD);
    await sites.refuses(2, "virtx vault pull current", TOO_OLD);
    assert.match(await a.must("virtx remote list -o json"), TOO_OLD);
    assert.equal(await stateOf(1, "vault", "vault2"), "failed");
    await a.shows("virtx problem list -o json", /remote \\"b\\" runs a virtxd older/);
  });

  await step("a promotion works, and no VM runs twice", async () => {
    await sites.refuses(1, "virtx remote confirm-down b --yes", /answers/);
    await b.must("virtx vm start mail");
    await sites.refuses(1, "virtx replica promote mail --yes", /still running/);
    await b.must("virtx vm kill mail --yes");
    await a.must("virtx replica promote mail --yes");
    await sites.refuses(2, "virtx vm start mail", /promoted/);
  });

  await step("all goes on after the upgrade", async () => {
    await upgrade(2);
    await a.must("virtx replica sync web && virtx vault pull old");
    await b.must("virtx replica sync db && virtx vault pull current");
    assert.equal(await stateOf(1, "remote", "b"), "online");
    assert.equal(await stateOf(1, "vault", "vault2"), "ok");
    // A vault is shared with nobody.
    await b.must("virtx vault delete current --yes");
    await a.must("virtx remote login b");
    await a.shows("virtx problem list -o json | grep -c 'remote ..b.. runs a virtxd'", /^0/);
  });
});
