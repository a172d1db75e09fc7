// SPDX-License-Identifier: GPL-2.0-or-later
/** A VM's state changes between the plan and its step. */
import assert from "node:assert/strict";
import { StackLock } from "../../../../lib/cli/apply/lock.ts";
import { replaced } from "../../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying, stack, vm } from "./support/applying.ts";

Deno.test("apply, when a VM's state changes after the plan", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const { virtx, names, apply, converge } = applying(daemon);
  const files = (state: string, vms: string[]) => [
    stack("shop"),
    ...["a", "b"].map((name) => vm(name, vms.includes(name) ? `state: ${state}` : "")),
  ];
  const afterPlan = (command: string) => {
    const { confirm } = StackLock.prototype;
    let done: Promise<unknown> | undefined;
    return replaced(StackLock.prototype, "confirm", async function (this: StackLock) {
      await (done ??= virtx(command));
      await confirm.call(this);
    });
  };
  await virtx("vm delete test --stop --yes"); // libvirt's test driver comes with it
  await converge(files("stopped", []));

  // Several VMs go through a batch on the server, and one through a plain request.
  for (const vms of [["a"], ["a", "b"]]) {
    for (const flags of ["", "--force-after 1s"]) {
      await t.step(`${vms.join(" and ")} reach the wanted state ${flags}`, async () => {
        for (const [command, state] of [["start", "running"], ["stop", "stopped"]] as const) {
          using _ = afterPlan(`vm ${command} a`);
          const { steps } = await apply(files(state, vms), flags);
          assert.deepEqual(steps.map((step) => step.state), vms.map(() => "completed"));
          assert.equal(await names("vm list -l state=running"), state === "running" ? vms.join(" ") : "");
        }
      });
    }
  }

  await t.step("a VM that is paused instead still fails", async () => {
    await virtx("vm start a");
    using _ = afterPlan("vm pause a");
    assert.match((await apply(files("stopped", ["a"]), "", 1)).stderr, /paused/);
  });

  await t.step("a VM that has shut itself down is pruned", async () => {
    await virtx("vm start b");
    using _ = afterPlan("vm stop b");
    assert.equal((await apply([stack("shop"), vm("a")], "--prune --yes")).done, "delete vm/b");
    assert.equal(await names("vm list"), "a");
  });
});
