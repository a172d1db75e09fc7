// SPDX-License-Identifier: GPL-2.0-or-later
import type { Image } from "../model/image.ts";
import { normaliseVmdef } from "../model/normalise.ts";
import type { Vmdef } from "../model/vm.ts";
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";

/** The images from which VMs are made, by name. */
export async function listImages(server: Server): Promise<readonly Image[]> {
  const { body } = await server.request("GET", "/images");
  return fieldsOf(body, "the list of images").list("items").map((item) => ({
    name: item.text("name"),
    size: item.number("size"),
    physical: item.number("physical"),
    added: item.number("added"),
    origin: item.text("origin"),
    ...item.raw("vmdef") !== undefined && { vmdef: normaliseVmdef(item.raw("vmdef") as Vmdef) },
  }));
}
