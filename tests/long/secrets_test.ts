// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { kill } from "../../scripts/lab/faults/processes.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { IscsiTarget } from "../../scripts/lab/iscsi_target.ts";
import { until } from "../../scripts/lab/until.ts";
import { ageRecords } from "../lab/support/age_records.ts";
import { Canaries } from "../lab/support/canaries.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

const TIMEOUT_MS = 240_000;
const FIRST = "first-canary-123", SECOND = "second-canary-45";

Deno.test("CHAP secrets reach each host that needs them, and nobody else", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, secure: true });
  const [one, two] = [lab.host(1), lab.host(2)]; // the first has the authority
  const chap = { user: "vms", password: FIRST };
  const target = await IscsiTarget.start(two, { luns: [{ number: 1, mib: 8 }], chap });
  const wwn = target.worldWideName(1);
  const canaries = new Canaries();
  for (const secret of [FIRST, SECOND]) {
    canaries.add("a password", secret);
    canaries.add("a password in base64", btoa(secret.slice(0, 15)));
  }
  const virtx = async (host: LabHost, line: string, stdin = "") => {
    const output = await host.run(["virtx", ...line.split(" ")], { stdin, timeoutMs: TIMEOUT_MS });
    const text = output.stdout + output.stderr;
    assert.deepEqual(canaries.inText(line, text), []);
    return { code: output.code, text };
  };
  const must = async (host: LabHost, line: string, stdin = "") => {
    const { code, text } = await virtx(host, line, stdin);
    assert.equal(code, 0, `${line}: ${text}`);
    return text;
  };
  /** Repeats a command until the hosts have heard of what it needs. */
  const eventually = async (host: LabHost, line: string) => {
    let last = "";
    await until(
      line,
      async () => {
        const { code, text } = await virtx(host, line);
        last = text;
        return code === 0 || undefined;
      },
      TIMEOUT_MS,
      2_000,
    ).catch((error) => assert.fail(`${error}\n${last}`));
  };
  const inLibvirt = async (host: LabHost) =>
    (await host.exec(["virsh", "-q", "secret-list"])).match(/^ *\S+(?= +iscsi)/gm)?.map((id) => id.trim()) ??
      [];
  const migrate = async (to: LabHost) => {
    await must(one, `storage assign ${wwn} ${to.name}`);
    await eventually(one, `vm migrate db --host ${to.name}`);
  };
  const set = `secret set san --portal ${target.portal} --user ${chap.user}`;

  await step("only the libvirt that runs the guest gets the secret, and does not tell it", async () => {
    await must(two, set, `${FIRST}\n`);
    await must(one, `storage allow iscsi://${target.portal} ${wwn}`);
    await must(
      one,
      `vm create --name db --cpu-model maximum --memory 64MiB --host virt1 --disk ${target.url(1)}`,
    );
    await must(one, "vm start db");
    const [id = "", ...others] = await inLibvirt(one);
    assert.deepEqual([others, await inLibvirt(two)], [[], []]);
    assert.match((await one.run(["virsh", "secret-get-value", id])).stderr, /secret is private/);
    await must(two, "vm export db");
    assert.match(await must(two, "secret list"), /^san +[\d.]+:3260 +all +vms +db /m);
    assert.match((await virtx(two, "secret delete san")).text, /db could not start or migrate without it/);
  });

  await step("after a new password, a migration logs in with it", async () => {
    assert.match(
      await must(one, set, SECOND),
      /keep the earlier value until they migrate or start again: db/,
    );
    const admin = ["tgtadm", "--lld=iscsi", "--mode=account", `--user=${chap.user}`];
    await two.exec([...admin, "--op=delete"]);
    await two.exec([...admin, "--op=new", `--password=${SECOND}`]);
    await two.exec([...admin, "--op=bind", "--tid=1"]);
    await migrate(two);
  });

  await step("a guest starts after libvirtd has forgotten the secret", async () => {
    await must(two, "vm kill db --yes");
    await kill(two, "libvirtd");
    await two.exec(["systemctl", "restart", "libvirtd"], { timeoutMs: TIMEOUT_MS });
    assert.deepEqual(await inLibvirt(two), []);
    await eventually(two, "vm start db");
  });

  await step("a new authority gives each host a new key, and the guest still migrates", async () => {
    const key = (host: LabHost) => host.exec(["sha256sum", "/var/lib/virtxd/pki/secrets.key"]);
    const before = await Promise.all([one, two].map(key));
    await eventually(one, "cluster recertify --now");
    await until(
      "the earlier authority to be forgotten",
      async () => {
        return (await one.run(["test", "-e", "/var/lib/virtxd/pki/rotation.json"])).code === 1 || undefined;
      },
      TIMEOUT_MS,
      2_000,
    );
    await migrate(one);
    for (const [at, host] of [one, two].entries()) assert.notEqual(await key(host), before[at]);
    assert.doesNotMatch(await must(two, "secret list"), /cannot decrypt/);
  });

  await step("no file of a host or of the storage has a password", async () => {
    for (const host of [one, two]) assert.deepEqual(await canaries.inFiles(host), []);
    assert.match(await must(one, "audit"), /secret-set +san for [\d.]+:3260 +done/);
  });

  await step("a host takes the VM over when the one with the authority has died", async () => {
    await must(one, `storage assign ${wwn} virt2`);
    await two.exec(["virsh", "secret-undefine", ...await inLibvirt(two)]).catch(() => {}); // it may have none
    await one.crash();
    await ageRecords(two);
    await two.exec(["rm", "-rf", "/vms/.virtxd/alive"]); // else virt1 would count as alive for 45 s
    await eventually(two, "vm register db --host virt2 --yes");
    await eventually(two, "vm start db");
    assert.equal((await two.status()).guests, 1);
  });
});
