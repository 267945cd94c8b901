// Bundles the front end, and writes it in gzip to artifacts/console, from where the C# project embeds it.
import { build } from "esbuild";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, extname } from "node:path";
import { gzipSync } from "node:zlib";

const outdir = "../../../../artifacts/console";
const { outputFiles } = await build({
  entryPoints: ["src/main.tsx"],
  entryNames: "[name]-[hash]",
  outdir,
  bundle: true,
  minify: true,
  format: "esm",
  target: "es2022",
  write: false,
});
const write = (name, content) => writeFileSync(`${outdir}/${name}.gz`, gzipSync(content, { level: 9 }));

rmSync(outdir, { recursive: true, force: true });
mkdirSync(outdir, { recursive: true });
let page = readFileSync("index.html", "utf8");
for (const { path, contents } of outputFiles) {
  write(basename(path), contents);
  page = page.replace(`main${extname(path)}`, basename(path));
}
for (const path of ["icon.svg", "../openapi.json"]) write(basename(path), readFileSync(path));
write("index.html", page);
