// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../../../scripts/command.ts";
import { ROOT } from "../../../scripts/paths.ts";

const OPENAPI_GENERATOR = "7.27.0", OAPI_CODEGEN = "v2.9.0";
const CACHE = `${ROOT}/.lab/cache/clients`;
/** For a download, or a compiler on a busy machine. */
const TIMEOUT_MS = 20 * 60_000;

/** A client that is being made. */
export interface Workshop {
  /** An empty directory, in which programs run. */
  readonly directory: string;
  /** The path of the OpenAPI document. */
  readonly document: string;
}

/** A way to get a client in one language. */
export interface ClientGenerator {
  readonly name: string;
  /** The programs that the machine must have. The generators and libraries come from their registries. */
  readonly tools: readonly string[];
  /**
   * Generates the client, and a program that uses it. That creates a VM from create.json at the host whose
   * URL is in the variable API. Then it reads the VM, and prints its name and memory if it is off.
   * @returns the command that compiles and runs the program
   */
  readonly make: (workshop: Workshop) => Promise<readonly string[]>;
}

/** Runs a program in a workshop, and returns its output. */
export function runIn({ directory }: Workshop, argv: readonly string[], env = {}): Promise<string> {
  return must(argv, {
    cwd: directory,
    env: { CARGO_TARGET_DIR: `${CACHE}/cargo`, ...env },
    timeoutMs: TIMEOUT_MS,
  });
}

function write({ directory }: Workshop, name: string, text: string): Promise<void> {
  return Deno.writeTextFile(`${directory}/${name}`, text);
}

async function openapiGenerator(
  workshop: Workshop,
  language: string,
  ...options: readonly string[]
): Promise<void> {
  const jar = `${CACHE}/openapi-generator-cli-${OPENAPI_GENERATOR}.jar`;
  if (!await Deno.stat(jar).then(() => true, () => false)) {
    const artifact = `org.openapitools:openapi-generator-cli:${OPENAPI_GENERATOR}`;
    await runIn(workshop, [
      "mvn",
      "--quiet",
      "dependency:copy",
      `-Dartifact=${artifact}`,
      `-DoutputDirectory=${CACHE}`,
    ]);
  }
  await runIn(workshop, [
    ...[
      "java",
      "-XX:TieredStopAtLevel=1",
      "-jar",
      jar,
      "generate",
      "-i",
      workshop.document,
      "-g",
      language,
      "-o",
      "virtx",
    ],
    `--additional-properties=${["packageName=virtx", ...options]}`,
    "--global-property=apiTests=false,modelTests=false,apiDocs=false,modelDocs=false",
  ]);
}

/** Writes a program in Go around the statements that use the client, and fetches its modules. */
async function goProgram(workshop: Workshop, statements: string): Promise<readonly string[]> {
  await write(workshop, "go.mod", "module example\n");
  await write(
    workshop,
    "main.go",
    `package main
import ("context"; "encoding/json"; "example/virtx"; "fmt"; "os")
func check(err error) { if err != nil { panic(err) } }
func main() {
  ctx := context.Background()
  var options virtx.VmCreateOptions
  text, err := os.ReadFile("create.json"); check(err); check(json.Unmarshal(text, &options))
  ${statements}
}`,
  );
  await runIn(workshop, ["go", "mod", "tidy"]);
  return ["go", "run", "."];
}

/** The generators that api.md names, with the options that it gives. */
export const GENERATORS: readonly ClientGenerator[] = [{
  name: "TypeScript by openapi-typescript",
  tools: [],
  async make(workshop) {
    const run = [Deno.execPath(), "run", "--quiet", "--no-config", "--no-lock", "--allow-all"];
    await runIn(workshop, [...run, "npm:openapi-typescript@7.13.0", workshop.document, "-o", "virtx.ts"]);
    await write(
      workshop,
      "main.ts",
      `import createClient from "npm:openapi-fetch@0.17.0";
import type { components, paths } from "./virtx.ts";
const _nothingIsRequired: components["schemas"]["VmMigrateOptions"] = {};
const client = createClient<paths>({ baseUrl: Deno.env.get("API") });
await client.POST("/vms", { body: JSON.parse(await Deno.readTextFile("create.json")) });
const { data } = await client.GET("/vms", { params: { query: { runstate: "poweroff" } } });
for (const { uuid, fields } of data?.items ?? []) {
  const vm = await client.GET("/vms/{uuid}", { params: { path: { uuid } } });
  console.log(fields.name, vm.data?.def.memory?.total);
}`,
    );
    return [...run, "--check", "main.ts"];
  },
}, {
  name: "Go by oapi-codegen",
  tools: ["go"],
  async make(workshop) {
    const generator = `github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@${OAPI_CODEGEN}`;
    const code = await runIn(workshop, [
      "go",
      "run",
      generator,
      "-package=virtx",
      "-generate=types,client",
      workshop.document,
    ]);
    await Deno.mkdir(`${workshop.directory}/virtx`);
    await write(workshop, "virtx/virtx.go", code);
    return await goProgram(
      workshop,
      `client, err := virtx.NewClientWithResponses(os.Getenv("API")); check(err)
  _, err = client.VmCreateWithResponse(ctx, nil, options); check(err)
  list, err := client.VmListWithResponse(ctx, nil); check(err)
  for _, item := range list.JSON200.Items {
    vm, err := client.VmGetWithResponse(ctx, item.Uuid); check(err)
    if item.Fields.Runstate == virtx.RunstatePoweroff { fmt.Println(item.Fields.Name, vm.JSON200.Def.Memory.Total) }
  }`,
    );
  },
}, {
  name: "Go by openapi-generator",
  tools: ["go", "java", "mvn"],
  async make(workshop) {
    await openapiGenerator(
      workshop,
      "go",
      "enumClassPrefix=true,withGoMod=false,disallowAdditionalPropertiesIfNotPresent=false",
    );
    return await goProgram(
      workshop,
      `configuration := virtx.NewConfiguration()
  configuration.Servers[0].URL = os.Getenv("API")
  vms := virtx.NewAPIClient(configuration).VMsAPI
  _, _, err = vms.VmCreate(ctx).VmCreateOptions(options).Execute(); check(err)
  list, _, err := vms.VmList(ctx).Execute(); check(err)
  for _, item := range list.Items {
    vm, _, err := vms.VmGet(ctx, item.Uuid).Execute(); check(err)
    if item.Fields.Runstate == virtx.RUNSTATE_poweroff { fmt.Println(item.Fields.Name, vm.Def.Memory.Total) }
  }`,
    );
  },
}, {
  name: "Python by openapi-generator",
  tools: ["python3", "java", "mvn"],
  async make(workshop) {
    await openapiGenerator(workshop, "python");
    await runIn(workshop, ["python3", "-m", "pip", "install", "--quiet", "--target=packages", "./virtx"]);
    await write(
      workshop,
      "packages/main.py",
      `import os, virtx
vms = virtx.VMsApi(virtx.ApiClient(virtx.Configuration(host=os.environ["API"])))
vms.vm_create(virtx.VmCreateOptions.from_json(open("create.json").read()))
for item in vms.vm_list().items:
    if item.fields.runstate == virtx.Runstate.poweroff:
        print(item.fields.name, vms.vm_get(item.uuid).var_def.memory.total)
`,
    );
    return ["python3", "packages/main.py"];
  },
}, {
  name: "Rust by openapi-generator",
  tools: ["cargo", "java", "mvn"],
  async make(workshop) {
    await openapiGenerator(workshop, "rust", "supportMultipleResponses=true");
    await runIn(workshop, ["cargo", "add", "--manifest-path=virtx/Cargo.toml", "tokio", "-F", "macros,rt"]);
    await write(
      workshop,
      "virtx/src/main.rs",
      `use virtx::{apis::{configuration::Configuration, vms_api::*}, models::Runstate};
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let host = Configuration { base_path: std::env::var("API")?, ..Default::default() };
    let options = serde_json::from_str(&std::fs::read_to_string("create.json")?)?;
    let Some(VmCreateSuccess::Status201(uuid)) = vm_create(&host, options, None, None, None, None, None).await?.entity else { panic!() };
    let Some(VmGetSuccess::Status200(vm)) = vm_get(&host, &uuid.to_string()).await?.entity else { panic!() };
    if vm.runinfo.runstate == Runstate::poweroff { println!("{} {}", vm.def.name, vm.def.memory.total); }
    Ok(())
}`,
    );
    return ["cargo", "run", "--quiet", "--manifest-path=virtx/Cargo.toml"];
  },
}];
