// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isEncrypted, plainImageProblem } from "../../../../../lib/domain_xml/checks/disk_files.ts";

const LUKS = "<encryption format='luks'/>";
const PATH = "/vms/ds/a.qcow2";

Deno.test("a disk counts as encrypted wherever its XML says so", () => {
  const base = (inner: string) =>
    `<backingStore type='file'><format type='qcow2'/><source file='/srv/base'>${inner}</source></backingStore>`;
  const vm = (disk: string) =>
    `<domain><devices><disk type='file' device='disk'><driver type='qcow2'/>${disk}</disk></devices></domain>`;
  for (
    const disk of [
      `<source file='${PATH}'/>${LUKS}`,
      `<source file='${PATH}'>${LUKS}</source>`,
      `<source file='${PATH}'/>${base(LUKS)}`,
    ]
  ) assert.equal(plainImageProblem(vm(disk), PATH), "is encrypted", disk);
  assert.equal(isEncrypted(vm(`<source file='${PATH}'/>${base("")}`), PATH), false);
});
