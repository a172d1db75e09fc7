// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { resolve } from "../../../lib/client/resolve.ts";
import { VirtxError } from "../../../lib/model/error.ts";

const ALL = [
  { uuid: "0b8b3f3a-5b0e-4c43-9b4e-0a4f6f3c2d11", name: "web" },
  { uuid: "0b8b3f3a-5b0e-4c43-9b4e-0a4f6f3c2d12", name: "web1" },
  { uuid: "1c000000-5b0e-4c43-9b4e-0a4f6f3c2d13", name: "web12" },
  { uuid: "2d000000-5b0e-4c43-9b4e-0a4f6f3c2d14", name: "db" },
  { uuid: "3e000000-5b0e-4c43-9b4e-0a4f6f3c2d15", name: "db" },
  { uuid: "4f000000-5b0e-4c43-9b4e-0a4f6f3c2d16", name: "1c00" },
];

const guard = () => {};

async function failure(word: string): Promise<VirtxError> {
  try {
    await resolve(word, ALL, "VM", { guard, about: ({ uuid }) => uuid.slice(0, 2) });
  } catch (error) {
    assert.ok(error instanceof VirtxError);
    return error;
  }
  throw new Error(`${word} was resolved`);
}

Deno.test("a name, a UUID, and a beginning that only one has name it; the whole goes before beginnings", async () => {
  const cases: [word: string, at: number][] = [
    ["web", 0],
    ["web1", 1],
    ["web12", 2],
    ["0B8B3F3A-5B0E-4C43-9B4E-0A4F6F3C2D12", 1],
    ["2d00", 3],
    ["1c00", 5],
    ["1c000", 2],
  ];
  for (const [word, at] of cases) assert.equal(await resolve(word, ALL, "VM", { guard }), ALL[at], word);
});

Deno.test("a name that fits several is refused, with all that it could be", async () => {
  const error = await failure("db");
  assert.equal(error.kind, "conflict");
  assert.equal(
    error.message,
    '"db" matches 2 VMs; use more of the name, or the UUID:\n' +
      "  2d000000-5b0e-4c43-9b4e-0a4f6f3c2d14  db  2d\n  3e000000-5b0e-4c43-9b4e-0a4f6f3c2d15  db  3e",
  );
  assert.match((await failure("0b8b")).message, /matches 2 VMs/);
});

Deno.test("where several have a name, host/name and its beginnings name one, and are listed", async () => {
  const hosts = ["a", "a", "a", "virt1", "virt2", "virt2"];
  const path = (one: (typeof ALL)[number]) => `${hosts[ALL.indexOf(one)]}/${one.name}`;
  const find = (word: string) => resolve(word, ALL, "VM", { path, guard });
  assert.equal(await find("virt2/db"), ALL[4]);
  assert.equal(await find("virt1/"), ALL[3]);
  assert.equal(await find("a/web"), ALL[0]);
  await assert.rejects(() => find("virt"), { kind: "not_found" });
  await assert.rejects(() => find(""), { kind: "not_found" });
  await assert.rejects(() => find("db"), {
    message: '"db" matches 2 VMs; use more of the name, or one of these:\n' +
      "  2d000000-5b0e-4c43-9b4e-0a4f6f3c2d14  virt1/db\n  3e000000-5b0e-4c43-9b4e-0a4f6f3c2d15  virt2/db",
  });
  const named = { uuid: "5a000000-5b0e-4c43-9b4e-0a4f6f3c2d17", name: "virt2/db" };
  assert.equal(
    await resolve("virt2/db", [...ALL, named], "VM", { path: (one) => `virt2/${one.name}` }),
    named,
  );
});

Deno.test("a name that fits none is not found; too few digits are no beginning of a UUID", async () => {
  assert.deepEqual(
    [(await failure("x")).kind, (await failure("x")).message],
    ["not_found", 'There is no VM "x"'],
  );
  assert.equal((await failure("4f0")).kind, "not_found");
});

Deno.test("where nobody is asked, a name has to be whole: a script that deletes a VM twice must not find another", async () => {
  const find = (word: string) => resolve(word, ALL, "VM");
  for (const [word, at] of [["web1", 1], ["1c00", 5], ["1c000000", 2]] as const) {
    assert.equal(await find(word), ALL[at]);
  }
  await assert.rejects(
    () => find("2d00"),
    { code: "no_such_vm" },
    "a few digits may be the name of a deleted VM",
  );
  await assert.rejects(() => find("web12".slice(0, 2)), {
    code: "no_such_vm",
    message: 'There is no VM "we"; a prefix is not enough here: if you mean "web", write it in full',
  });
  await assert.rejects(() => find("x"), { message: 'There is no VM "x"' });
});

Deno.test("an empty name, as of an unset variable, names nothing, also where there is only one", async () => {
  for (const name of ["web1", ""]) {
    const only = { uuid: "0b8b3f3a-5b0e-4c43-9b4e-0a4f6f3c2d11", name };
    await assert.rejects(() => resolve("", [only], "VM", { guard }), {
      kind: "not_found",
      message: 'There is no VM ""',
    });
  }
});

Deno.test("items without a name are listed by their ids, once", async () => {
  const ids = ["1111-a", "1111-b"].map((id) => ({ uuid: id, name: id }));
  await assert.rejects(
    () => resolve("1111", ids, "operation", { guard, about: () => "start of web1, running" }),
    {
      message: '"1111" matches 2 operations; use more of it:\n' +
        "  1111-a  start of web1, running\n  1111-b  start of web1, running",
    },
  );
});
