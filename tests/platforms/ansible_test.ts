// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ensureOnly } from "../../scripts/packages.ts";
import { ROOT } from "../../scripts/paths.ts";
import { printedProgress } from "../../scripts/progress.ts";
import { TestLab } from "../lab/support/test_lab.ts";

/** A template that would run a command on the machine that has Ansible. */
const HOSTILE = '{{ lookup("pipe", "id") }}';

Deno.test("Ansible creates and starts a VM by the example, and then has it in its inventory", async () => {
  await ensureOnly(printedProgress, ["ansible-core"]);
  await using lab = await TestLab.up({ hosts: 1, bare: true });
  const host = lab.host();
  const sh = (script: string) =>
    host.exec(["sh", "-ec", `exec 2>&1; cd /tmp; export HOME=/tmp ANSIBLE_REMOTE_TEMP=/tmp; ${script}`], {
      timeoutMs: 300_000,
    });
  for (const name of ["vm.yml", "inventory.sh"]) {
    await host.install(`${ROOT}/scripts/distribution/ansible/${name}`, `/tmp/${name}`);
  }
  await sh("virtxd init --force");
  const play = (name: string) => sh(`ansible-playbook vm.yml -e vm_name=${name}`);
  await sh(
    `virtx vm create --name web10 --memory 64MiB --disk size=1MiB --custom role=web --custom 'note=${HOSTILE}'`,
  );

  assert.match(await play("web1 --check"), /\+ vm\/web1[^]*changed=1 .* failed=0/);
  assert.match(await play("web1"), /\+ vm\/web1[^]*changed=1 .* failed=0/);
  await sh("virtx vm update web1 --custom role=db");
  assert.match(await play("web1"), /custom role[^]*changed=1 .* failed=0/);
  assert.match(await play("web1"), /changed=0 .* failed=0/);
  const listed = (pattern: string) => sh(`ansible -i inventory.sh --list-hosts '${pattern}'`);
  assert.deepEqual((await listed("custom_role_web")).match(/\w+$/gm), ["web1", "web10"]);
  assert.deepEqual((await listed("state_running")).match(/\w+$/gm), ["web1"]);
  assert.match(
    await sh("ansible -i inventory.sh web10 -m debug -a 'msg={{virtx_custom.note}}'"),
    /\{\{ lookup/,
  );
});
