// SPDX-License-Identifier: GPL-2.0-or-later
import { DaemonProcess, daemonStorage } from "../../tests/support/daemon_process.ts";
import { Workspace } from "../../tests/support/opentofu.ts";
import { testDomainXml } from "../../tests/support/test_driver.ts";
import { numberedUuid } from "../../tests/support/vm_info.ts";
import { EXECUTABLE } from "../executable.ts";
import { atMostTimes, type Bench, type BenchRow, medianRow } from "./row.ts";

const VMS = 200;
const ROUNDS = 3;
const PLAN = "tofu plan -detailed-exitcode";

/** Imports the VMs of a new daemon. `generated` and `written` are two configurations for them. */
export async function importedVms(held: AsyncDisposableStack): Promise<Workspace> {
  const root = held.use(await daemonStorage());
  const vms = Array.from({ length: VMS }, (_, n) => ({ uuid: numberedUuid(n + 1), name: `vm${n}` }));
  await Deno.writeTextFile(
    root.at("node.xml"),
    `<node>${vms.map((vm) => testDomainXml(vm)).join("")}</node>`,
  );
  const daemon = held.use(DaemonProcess.spawn(root, ["--libvirt-uri", `test://${root.at("node.xml")}`]));
  const tofu = await Workspace.local(root.at("site"), await daemon.ready(), [EXECUTABLE]);
  const imports = vms.map(({ name }) => `import {\n  to = virtx_vm.${name}\n  id = "${name}"\n}`);
  await tofu.write(imports.join("\n"), "imports.tf");
  await tofu.must("tofu plan -generate-config-out=vms.tf -out=plan && tofu apply plan && rm imports.tf");
  // Like the exported files, a configuration that people write leaves out what is not set.
  await tofu.must("cp vms.tf generated && grep -v ' = null' generated > written");
  return tofu;
}

/** A plan without changes against a dry run of apply for the same VMs, on libvirt's test driver. */
const bench: Bench = async () => {
  await using held = new AsyncDisposableStack();
  const tofu = await importedVms(held);
  await tofu.must("virtx export files");
  const millisecondsOf = async (line: string): Promise<number> => {
    const began = performance.now();
    await tofu.must(line);
    return performance.now() - began;
  };
  const plans: BenchRow[] = [];
  const floors: BenchRow[] = [];
  const generated: BenchRow[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const applyMs = await millisecondsOf("virtx apply files --dry-run");
    const planMs = await millisecondsOf(`cp written vms.tf && ${PLAN}`);
    plans.push(atMostTimes(3, `tofu plan of ${VMS} unchanged VMs`, "ms", planMs, "apply --dry-run", applyMs));
    const rowOf = async (name: string, line: string): Promise<BenchRow> => {
      const value = await millisecondsOf(line);
      return {
        name,
        unit: "ms",
        value,
        comparedTo: "apply --dry-run",
        comparedValue: applyMs,
        ratio: value / applyMs,
      };
    };
    floors.push(await rowOf("the same without reading the cluster", `${PLAN} -refresh=false`));
    generated.push(
      await rowOf("the same with every attribute written out", `cp generated vms.tf && ${PLAN}`),
    );
  }
  return [medianRow(plans), medianRow(floors), medianRow(generated)];
};
export default bench;
