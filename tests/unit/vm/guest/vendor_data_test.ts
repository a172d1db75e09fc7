// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { vendorDataFor } from "../../../../lib/vm/guest/vendor_data.ts";
import { must } from "../../../../scripts/command.ts";

Deno.test("the boothook copes with earlier versions, repeated settings and interrupted boots", async () => {
  const root = await Deno.makeTempDir();
  await using held = new AsyncDisposableStack();
  held.defer(() => Deno.remove(root, { recursive: true }));
  const sh = (script: string): Promise<string> => must(["sh", "-c", script], { cwd: root });
  await sh(`mkdir -p etc run/cloud-init home/me/.ssh var/lib/cloud/data var/lib/cloud/instances/a-1/sem
    echo first > etc/machine-id; printf 'ssh-rsa %s\\n' 'O+/D me' O+/DER > home/me/.ssh/authorized_keys
    cd var/lib/cloud/instances/a-1; touch sem/config_ssh; echo '    "ssh-rsa O+/D me"' > user-data.txt`);
  /** Runs the hook below `root`, then does what cloud-init's ssh module would. */
  const boot = async (vm: string, n: number, key: string, isInterrupted = false): Promise<string> => {
    const hook = vendorDataFor(vm, [`ssh-rsa ${key}`]).replace(
      /\/(?=(var|etc|run|root|home|proc)\/)/g,
      `${root}/`,
    );
    return await sh(`systemctl() { :; }; : > run/cloud-init/cloud.cfg
      (cd var/lib/cloud; mkdir -p instances/${vm}-${n}/sem; ln -sfn instances/${vm}-${n} instance)
      (${hook})
      done=var/lib/cloud/instance/sem/config_ssh
      ${isInterrupted} || [ -e $done ] || { touch $done; echo ssh-rsa ${key} >> home/me/.ssh/authorized_keys; }
      echo -n $(cat etc/machine-id run/cloud-init/cloud.cfg; cut -d' ' -f2 home/me/.ssh/authorized_keys)`);
  };
  assert.equal(await boot("a", 2, "NEW"), "first ssh_deletekeys: false O+/DER NEW");
  assert.equal(await boot("a", 1, "O+/D"), "first ssh_deletekeys: false O+/DER O+/D");
  await boot("b", 1, "NEW", true);
  assert.equal(await boot("b", 2, "NEW"), "b O+/DER NEW");
  assert.equal(await boot("b", 2, "NEW"), "b ssh_deletekeys: false O+/DER NEW");
});
