// The search worker of the documentation site. It ranks sections, so that a question leads to the paragraph that answers it.
// The theme's own worker ranks whole pages and has no synonyms. "site" prepends Lunr, which provides the stemmer and the stop words.
"use strict";

const MESSAGE = { setup: 0, ready: 1, query: 2, result: 3 };
const RESULTS_MAX = 30;
// BM25F parameters. A match in a section's text has the weight 1.
const WEIGHT = { heading: 5, pageTitle: 1.5, synonym: 0.7, wordPair: 0.35, headingCoverage: 0.4, reference: 0.7, samePage: 0.9 };
const SATURATION = 1.6;
const LENGTH_PENALTY = 0.6;
const REFERENCE = /reference\/(?!errors|differences)/;
// The stemmer would confuse these words with "limit" and "live".
const UNSTEMMED = new Set(["limitations", "liveness"]);
const FILLER = new Set(
  "another anyone best give go happen happens know make much need one possible see set take tell three two up use want way work".split(" "),
);
// Everyday phrases in questions, with the terms that the pages use. An object may separate a verb from its particle.
const PARAPHRASES = [
  [/\b(?:take|throw|pull)\b(.*?)\b(?:away|out)\b/g, "remove $1"],
  [/\bget rid of\b/g, "delete remove"],
  [/\b(?:bring|get)\b(.*?)\bback\b/g, "restore $1"],
  [/\broll\b(.*?)\bback\b/g, "rollback $1"],
  [/\b(?:turn|switch)\b(.*?)\b(on|off)$/g, "turn $2 $1"],
  [/\bfor good\b/g, "permanently"],
  // With an object, the word describes a place, as in "behind a proxy".
  [/\b(?:fall\w*|fell|far|way) behind\b|\bbehind\W*$/g, "lag"],
  [/\b(?:can['\u2019]?t|cannot|not) keep(?:ing)? up\b/g, "slow"],
  // An ordinal is rare, so it would outweigh its noun.
  [/\ban? (?:second|third|fourth|fifth|sixth|seventh|\d+(?:nd|rd|th)|extra|additional)\b(?= \w)/g, "a"],
];

const sections = [];
const sectionCounts = new Map();
const synonyms = new Map();
let averageLength;

/** Returns the stems of a text. An identifier, such as log.dirs, yields itself and its parts. */
function stemsOf(text) {
  const normalized = text
    .toLowerCase()
    .replace(/\b(?:\w+n['\u2019]t|cannot|unable to|fails to)\b/g, "not")
    .replace(/['\u2019]\w{1,2}\b/g, "")
    .replace(/\b(?:back up|fail over|roll back|go back|log in|sign in|shut down|time out|turn on|turn off|dead.letter)/g, (phrase) =>
      phrase.replace(/\W/, ""),
    );
  return (normalized.match(/\w+(?:\.\w+)*/g) ?? [])
    .flatMap((word) => (/[._]/.test(word) ? [word, ...word.split(/[._]+/)] : [word]))
    .filter((word) => word && !FILLER.has(word) && (word === "not" || lunr.stopWordFilter(word)))
    .map((word) => (UNSTEMMED.has(word) ? word : lunr.stemmer(new lunr.Token(word)).toString()));
}

const pairsOf = (stems) => stems.slice(1).map((stem, index) => `${stems[index]} ${stem}`);
const termsOf = (stems) => [...stems, ...pairsOf(stems)];

function buildIndex(index) {
  let page;
  for (const { location, title, text } of index.docs) {
    const [path] = location.split("#");
    const isIntroduction = page?.location !== path;
    if (isIntroduction) page = { location: path, title };
    const [heading, body] = [stemsOf(title), stemsOf(text)];
    if (body.length > 0) sections.push({ page, location, title: isIntroduction ? "Introduction" : title, text, heading, body });
  }
  const guides = sections.filter((section) => !REFERENCE.test(section.location));
  averageLength = guides.reduce((sum, section) => sum + section.body.length, 0) / guides.length;
  sections.forEach(countTerms);
  for (const group of index.config.synonyms) {
    const terms = group.map((phrase) => stemsOf(phrase).join(" "));
    for (const term of terms) synonyms.set(term, [...(synonyms.get(term) ?? []), ...terms]);
  }
}

function countTerms(section) {
  const frequencies = (section.frequencies = new Map());
  const add = (stems, weight) => termsOf(stems).forEach((term) => frequencies.set(term, (frequencies.get(term) ?? 0) + weight));
  add(section.body, 1 / (1 - LENGTH_PENALTY + (LENGTH_PENALTY * section.body.length) / averageLength));
  add(section.heading, WEIGHT.heading);
  for (const term of frequencies.keys()) sectionCounts.set(term, (sectionCounts.get(term) ?? 0) + 1);
  add(stemsOf(section.page.title), WEIGHT.pageTitle);
}

/** The inverse document frequency. The offset keeps one incidental rare word from deciding a long question. */
const rarity = (term) => Math.log(1 + sections.length / ((sectionCounts.get(term) ?? 0) + 8));

/** Returns one clause for each word and word pair. A clause lists the terms that satisfy it, with their weights. */
function parse(query) {
  const stems = stemsOf(PARAPHRASES.reduce((text, [phrase, term]) => text.replace(phrase, term), query.toLowerCase()));
  return [...new Set(termsOf(stems))].map((term) => {
    const isUnfinished = term === stems.at(-1) && !sectionCounts.has(term) && !synonyms.has(term);
    const alternatives = isUnfinished ? completionsOf(term) : (synonyms.get(term) ?? []);
    return [
      { term, weight: rarity(term) * (term.includes(" ") ? WEIGHT.wordPair : 1) },
      ...alternatives.map((other) => ({ term: other, weight: WEIGHT.synonym * Math.min(rarity(term), rarity(other)) })),
    ];
  });
}

/** A partly typed word can be shorter or longer than its stem. */
const completionsOf = (prefix) =>
  [...sectionCounts.keys()].filter(
    (term) => !term.includes(" ") && (term.startsWith(prefix) || (term.length > 4 && prefix.startsWith(term))),
  );

function scoreOf(section, clauses, terms) {
  const scoreTerm = ({ term, weight }) => {
    const frequency = section.frequencies.get(term) ?? 0;
    return (weight * frequency) / (frequency + SATURATION);
  };
  const score = clauses.reduce((sum, clause) => sum + Math.max(...clause.map(scoreTerm)), 0);
  const coverage = section.heading.filter((stem) => terms.has(stem)).length / Math.max(section.heading.length, 2);
  return score * (1 + WEIGHT.headingCoverage * coverage) * (REFERENCE.test(section.location) ? WEIGHT.reference : 1);
}

/** Returns the text as HTML, with the matching words marked. */
const highlight = (text, terms) =>
  text.replace(/\w+|[<>&]/g, (word) => {
    if (/\W/.test(word)) return `&#${word.charCodeAt(0)};`;
    return terms.has(stemsOf(word)[0]) ? `<mark data-md-highlight>${word}</mark>` : word;
  });

/** Returns the best sections, each paired with its page, as the theme displays them. */
function search(query) {
  const clauses = parse(query);
  const terms = new Set(clauses.flat().map(({ term }) => term));
  const byScore = (first, second) => second.score - first.score;
  const matches = sections.map((section) => ({ ...section, score: scoreOf(section, clauses, terms) })).filter(({ score }) => score > 0);
  // Each further section of a page counts less, so that one page does not fill the first screen.
  const pageWeights = new Map();
  for (const match of matches.sort(byScore)) {
    const weight = pageWeights.get(match.page) ?? 1;
    match.score *= weight;
    pageWeights.set(match.page, weight * WEIGHT.samePage);
  }
  const display = ({ location, title, text = "", score = 0 }) => ({
    location,
    title: highlight(title, terms),
    text: highlight(text.slice(0, 400), terms),
    score,
    terms: {},
  });
  return matches
    .sort(byScore)
    .slice(0, RESULTS_MAX)
    .map((match) => [display(match), display(match.page)]);
}

addEventListener("message", ({ data: { type, data } }) => {
  if (type === MESSAGE.setup) {
    buildIndex(data);
    postMessage({ type: MESSAGE.ready });
  } else if (type === MESSAGE.query) {
    postMessage({ type: MESSAGE.result, data: { items: search(data) } });
  }
});
