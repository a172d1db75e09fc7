// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { pemBlocks } from "../../lib/pki/pem.ts";
import { joinCommand } from "../../scripts/lab/bare_host.ts";
import { partition } from "../../scripts/lab/faults/packets.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { ageCertificates } from "../lab/support/secured_hosts.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { IS_LONG } from "../support/walk_length.ts";
import { answersToken, eventually, get, must, PKI, seesHolders } from "./support/administrator.ts";
import { fenceSetLine, startBmc } from "./support/lab_bmc.ts";

const BACKUP = "echo correct horse battery | virtx cluster backup - >/dev/null";
const KEYRING = "/var/lib/virtxd/serf/keyring.json";

Deno.test("of three hosts one after the other dies, and the others do every administrative job", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 3, secure: true });
  const all = [1, 2, 3].map((n) => lab.host(n));
  const holders = (down?: LabHost) =>
    all.map(({ name }) => `${name} ${name === down?.name ? "down" : "ready"}`);

  await step("all three hold the CA, and the storage does not", async () => {
    for (const host of all) await seesHolders(host, holders());
    const [, key = ""] = pemBlocks(await Deno.readTextFile(`${lab.host(3).disk}${PKI}/authority.pem`));
    assert.equal((await lab.host(1).run(["grep", "-rF", "-e", key.split("\n")[2] ?? "", "/vms"])).code, 1);
    const status = /holders +virt1, virt2, virt3\n.*3650 days left.*30 days left.*\nCA backup +none/;
    await eventually(lab.host(2), "virtx cluster status", status);
    await must(lab.host(1), "virtx vm create --name web --memory 64MiB --disk size=1MiB --host virt1");
    await must(lab.host(1), "echo first-password | virtx secret set kept --cloud-init password");
  });

  // The first round has the founder, and the second a host that has been through a rotation.
  for (const n of IS_LONG ? [1, 2, 3] : [1, 2]) {
    const [dead, a, b] = [lab.host(n), lab.host(n % 3 + 1), lab.host((n + 1) % 3 + 1)];
    let stolen = "";

    await step(`without ${dead.name}: tokens, secrets, LUNs, fence devices and backups`, async () => {
      stolen = await must(dead, "virtx token create stolen");
      await dead.crash();
      await must(a, "virtx token revoke stolen"); // before anybody has noticed
      const token = await must(b, `virtx token create ci${n}`);
      for (const host of [a, b]) {
        await answersToken(host, stolen, 401);
        await answersToken(host, token, 200);
        await seesHolders(host, holders(dead));
      }
      await using bmc = await startBmc(b, () => lab.lab.boot(b));
      await Promise.all([
        must(a, `${fenceSetLine(b.name, bmc.address, `--fingerprint ${bmc.fingerprint}`)}; ${BACKUP}`),
        must(
          b,
          `echo password-${n} | virtx secret set pw --cloud-init password; virtx storage allow '600${n}0980*'`,
        ),
      ]);
      await must(
        a,
        `virtx host fence test ${b.name}; virtx host fence remove ${b.name}; virtx secret delete pw`,
      );
      // From the second round on, the dead host had this VM during a rotation.
      await eventually(a, `virtx vm register web --host ${a.name} --yes`);
    });

    await step(
      `removing ${dead.name} rotates the CA and the gossip key, and renews all certificates`,
      async () => {
        const [gossipKey] = JSON.parse(await must(a, `cat ${KEYRING}`));
        const old = await must(a, `cat ${PKI}/trusted.pem`);
        assert.match(await must(b, `virtx host remove ${dead.name} --yes 2>&1`), /held the cluster CA/);
        await eventually(a, get("/cluster/recertification"), /"phase":"trust"/);
        await eventually(b, get("/cluster/ca"), /cluster_backup_outdated/);
        await eventually(a, `if grep -F '${gossipKey}' ${KEYRING}; then false; fi`);
        if (n === 2) {
          // It returns while its CA still signs, and would renew its own certificate.
          await ageCertificates(dead, a, 90);
          const before = await Deno.readTextFile(`${dead.disk}${PKI}/host.pem`);
          await lab.lab.boot(dead);
          await eventually(dead, `test ! -e ${PKI}/authority.pem`);
          await eventually(dead, get("/readyz"), /cannot be renewed: [^"]*removed from the cluster/);
          assert.equal(await Deno.readTextFile(`${dead.disk}${PKI}/host.pem`), before);
        }
        await must(b, "virtx cluster recertify --now");
        await eventually(a, get("/cluster/recertification"), /"phase":"none"/);
        for (const host of [a, b]) assert.ok(!(await must(host, `cat ${PKI}/trusted.pem`)).includes(old));
        await must(b, `${BACKUP}; virtx cluster rekey`);
      },
    );

    await step(`${dead.name} joins again, holds the CA, and has undone nothing`, async () => {
      await lab.lab.boot(dead);
      await must(dead, "for vm in $(virsh list --all --uuid); do virsh undefine --keep-nvram $vm; done");
      const [, , token] = joinCommand(await must(a, "virtx host invite"));
      await must(dead, `virtxd join ${token} ${b.address} --force`);
      for (const host of all) {
        await seesHolders(host, holders());
        await answersToken(host, stolen, 401);
      }
      await eventually(dead, get("/secrets"), /"kept".*"lacking":\[\]/);
      await eventually(a, "virtx cluster status");
    });
  }

  await step("revocations on both sides of a partition hold", async () => {
    const [one, two, three] = [lab.host(1), lab.host(2), lab.host(3)];
    const tokens = [await must(one, "virtx token create left"), await must(two, "virtx token create right")];
    {
      await using _ = await partition([one], [two, three]);
      await seesHolders(two, holders(one));
      await Promise.all([must(one, "virtx token revoke right"), must(two, "virtx token revoke left")]);
    }
    for (const host of all) for (const token of tokens) await answersToken(host, token, 401);
  });

  await step("the last host goes on alone", async () => {
    for (const n of [1, 2]) await lab.host(n).crash();
    await seesHolders(lab.host(3), ["virt1 down", "virt2 down", "virt3 ready"]);
    await must(
      lab.host(3),
      "virtx token revoke ci1; virtx host invite; virtx host remove virt2 --force --yes",
    );
  });
});
