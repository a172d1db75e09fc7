// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { answerProblem } from "../../support/documented_answers.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

function problemWith(path: unknown): string | undefined {
  const vmdef = { ...SMALL_VMDEF, osdisk: { ...SMALL_VMDEF.osdisk, path } };
  return answerProblem("GET", "/ova?path=a", 200, JSON.stringify({ vmdef, warnings: [] }));
}

Deno.test("the OpenAPI document accepts the paths of all kinds of disks", () => {
  const driven = ["/vms/ds/a.raw", "/dev/sdb", "/dev/virtxd.a/b", "iscsi://a/b/1", "rbd://vms/web1.disk0"];
  for (const path of [...driven, "", "/srv/a.img", "nbd:a"]) assert.equal(problemWith(path), undefined);
});

Deno.test("an answer that differs from the OpenAPI document is noticed", () => {
  for (const path of ["a.raw", 1]) {
    assert.match(problemWith(path) ?? "", /GET \/ova 200: #\/vmdef\/osdisk\/path/);
  }
  assert.match(answerProblem("GET", "/vms", 201, "{}") ?? "", /no JSON answer with this status/);
});
