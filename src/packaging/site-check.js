// Asks the search worker of a built site the questions in site-questions.txt. Usage: node site-check.js SITE
"use strict";
const fs = require("node:fs");
const vm = require("node:vm");

const RESULTS_READ = 3;
const site = process.argv[2];
const read = (path) => fs.readFileSync(path, "utf8");
const workers = `${site}/assets/javascripts/workers`;
const worker = vm.createContext({ addEventListener() {} });
vm.runInContext(read(`${workers}/${fs.readdirSync(workers).find((name) => /^search\..*js$/.test(name))}`), worker);
worker.buildIndex(JSON.parse(read(`${site}/search/search_index.json`)));

for (const [, question, answer] of read(`${__dirname}/site-questions.txt`).matchAll(/^(.+) => (.+)$/gm)) {
  const results = worker.search(question).slice(0, RESULTS_READ);
  const locations = results.map(([section]) => section.location);
  if (locations.some((location) => location.match(answer))) continue;
  console.error(`The search does not answer "${question}". It finds: ${locations.join(", ")}`);
  process.exitCode = 1;
}
