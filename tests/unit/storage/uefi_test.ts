// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import * as fc from "fast-check";
import { missingCas } from "../../../lib/storage/uefi/microsoft_cas.ts";
import { findTemplate } from "../../../lib/storage/uefi/templates.ts";
import { hasSameLayout, readVariables } from "../../../lib/storage/uefi/variable_store.ts";
import { completed } from "../../../lib/storage/uefi/virt_fw_vars.ts";
import { must } from "../../../scripts/command.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { variablesWithCas } from "../../support/uefi_variables.ts";

const OLD = variablesWithCas(2011);
const missingIn = (file: Uint8Array) => missingCas(readVariables(file) ?? []);

Deno.test("a CA of 2023 is missing if only its predecessor is enrolled", () => {
  assert.deepEqual(missingIn(OLD).map(({ database }) => database), ["db", "db", "db", "KEK"]);
  for (const { name, certificate } of missingIn(OLD)) {
    assert.ok(new X509Certificate(Buffer.from(certificate, "base64")).subject.endsWith(`CN=${name}`));
  }
  assert.equal(readVariables(variablesWithCas(2023))?.length, readVariables(OLD)?.length);
  assert.deepEqual(missingIn(variablesWithCas(2023)), []);
  const windowsOnly = Buffer.from(
    OLD.toString("latin1").replaceAll("UEFI CA 2011", "UEFI CA mine"),
    "latin1",
  );
  assert.deepEqual(missingIn(windowsOnly).map(({ name }) => name), [
    "Windows UEFI CA 2023",
    "Microsoft Corporation KEK 2K CA 2023",
  ]);
});

Deno.test("UEFI variables are read from qcow2, and from damaged files without an error", async () => {
  await using dir = await TempDir.create();
  await Deno.writeFile(dir.at("raw"), OLD);
  const converted = async (...options: string[]): Promise<Uint8Array> => {
    await must(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", ...options, dir.at("raw"), dir.at("out")]);
    return await Deno.readFile(dir.at("out"));
  };
  const qcow2 = await converted("-o", "cluster_size=4096");
  assert.deepEqual(readVariables(qcow2), readVariables(OLD));
  assert.equal(readVariables(await converted("-B", dir.at("raw"), "-F", "raw")), undefined);
  assert.deepEqual([qcow2, OLD.subarray(1), OLD].map((one) => hasSameLayout(one, OLD)), [false, false, true]);
  const offset = fc.oneof(fc.nat(120), fc.nat(30_000));
  const damage = fc.array(fc.tuple(offset, fc.nat(255)), { maxLength: 20 });
  await fc.assert(
    fc.property(fc.boolean(), damage, fc.option(offset), (isRaw, bytes, length) => {
      const file = new Uint8Array(isRaw ? OLD : qcow2).subarray(0, length ?? undefined);
      for (const [at, byte] of bytes) file[at] = byte;
      missingIn(file);
      return (readVariables(file) ?? []).reduce((sum, { data }) => sum + data.length, 0) <= OLD.length;
    }),
    { seed: 1, numRuns: 200 },
  );
});

Deno.test("the template of UEFI variables is that of the first descriptor that fits", async () => {
  await using vendor = await TempDir.create();
  await using local = await TempDir.create();
  const keys = ["secure-boot", "enrolled-keys"];
  for (const [name, features] of Object.entries({ 10: keys, 20: ["secure-boot"], 30: keys, 40: [] })) {
    const mapping = { "executable": { filename: `code${name}` }, "nvram-template": { filename: name } };
    const targets = [{ architecture: "x86_64", machines: ["pc-q35-*"] }];
    await Deno.writeTextFile(
      vendor.at(name),
      JSON.stringify({ "interface-types": ["uefi"], features, targets, mapping }),
    );
  }
  const find = (more = {}) =>
    findTemplate({ arch: "x86_64", machine: "pc-q35-7.2", isSecure: true, ...more }, [
      vendor.path,
      local.path,
    ]);
  const wishes = [{}, { isSecure: false }, { loader: "code30" }, { machine: "pc-i440fx-7.2" }];
  assert.deepEqual(await Promise.all(wishes.map(find)), ["10", "40", "30", undefined]);
  await Deno.writeTextFile(local.at("10"), "");
  assert.equal(await find(), "30");
});

Deno.test("a varstore gets the missing CAs without a tool, and keeps its other fields", async () => {
  const variables = (readVariables(OLD) ?? [])
    .map(({ name, guid, attributes, data }) => ({
      name,
      guid,
      attr: attributes,
      data: data.toString("hex"),
      time: "01",
    }));
  const store = new TextEncoder().encode(JSON.stringify({ version: 2, variables }, undefined, 4));
  assert.deepEqual(missingIn(store), missingIn(OLD));
  assert.ok(!hasSameLayout(store, OLD));
  const enrolled = await completed(store);
  assert.deepEqual(missingIn(enrolled), []);
  const after = JSON.parse(new TextDecoder().decode(enrolled)).variables;
  assert.equal(after.length, variables.length);
  for (const [index, { data }] of variables.entries()) {
    assert.ok(after[index].data.startsWith(data));
    assert.equal(after[index].time, "01");
  }
  await fc.assert(
    fc.property(fc.nat(store.length - 1), (length) => readVariables(store.subarray(0, length)) === undefined),
    { seed: 1, numRuns: 50 },
  );
});
