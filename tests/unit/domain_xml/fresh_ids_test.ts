// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withUuid } from "../../../lib/domain_xml/copies/fresh_ids.ts";

const UUID = "b1000000-0000-4000-8000-000000000041";

Deno.test("comments are removed from a definition in a file, because they may contain old passwords", () => {
  const old = "<!-- <graphics type='vnc' passwd='s3cr3t'/> -->";
  const xml =
    `<?xml version='1.0'?>${old}<domain>\n  <name>a</name>\n  <devices>${old}<emulator/></devices>\n</domain>${old}`;
  assert.equal(
    withUuid(xml, UUID),
    `<domain>\n  <name>a</name>\n  <uuid>${UUID}</uuid>\n  <devices><emulator/></devices>\n</domain>\n`,
  );
});
