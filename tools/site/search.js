// The web worker behind the manual's search box. It speaks the protocol of Zensical's own worker.
// Each result is a page, opened at the section whose heading fits the question best.

/** @typedef {{location: string, title: string, text: string, weight: number, keywords: string}} Section */
/** @typedef {{id: number, score: number, terms: string[], match: Record<string, string[]>}} Hit */
/** @typedef {{id: number, sections: number[], weight: number} & Record<string, any>} Page */

const [SETUP, READY, QUERY, RESULT, FAILED] = [0, 1, 2, 3, 4];
const RESULTS_MAX = 20;
const FIELD_BOOSTS = { title: 5, keywords: 3, introduction: 2, headings: 2.5, text: 1 };
/** The factor for a guide if the whole question is one of its keywords. */
const KEYWORD_BOOST = 10;

/** Words of a question that say nothing about its subject. */
const FILLERS = new Set(
  `a about an and are as at be by can could do does for from get how i in into is it its me my of on
   or our should so that the their this to use using want we what when where which with you your
   configure setup too very happens`.split(/\s+/),
);

/** People's words, each with the word that the manual uses. Both pages and questions are translated. */
const SYNONYMS = Object.entries({
  vm: /\b(vms|virtual[ -]machines?|instances?)\b/g,
  host: /\b(hypervisors?|compute nodes?)\b/g,
  backup: /\bback(s|ed|ing)?[ -]?up\b/g,
  login: /\b(log(s|ged|ging)?[ -]in|sign[ -]?in|logon)\b/g,
  setup: /\bset(ting)? up\b/g,
  failover: /\bfail[ -]over\b/g,
  kubernetes: /\bk8s\b/g,
  certificate: /\bcerts?\b/g,
  "high availability": /\bha\b/g,
  "floating ip": /\b(vips?|virtual ip)\b/g,
  "web console": /\b(web ?(ui|interface|gui)|gui)\b/g,
  "cloud-init": /\bcloudinit\b/g,
  tls: /\bssl\b/g,
  resize: /\b(increase|enlarge|extend|expand|grow|bigger|larger)\b/g,
  memory: /\bram\b/g,
  delete: /\b(remove|destroy)\b/g,
});

/** A question with one of these phrases describes a fault, so it also asks for "troubleshooting". */
const SYMPTOM = /\b(not (work|respond|answer|reachable)|has no|cannot|can't|won't|doesn't|broken|unreachable|refused)/i;

/** @type {(word: string) => string} */
let stem;
/** @type {any} */
let index;
/** @type {Section[]} */
let sections = [];
/** @type {Page[]} */
let pages = [];

/**
 * Returns the words of a text. A name such as HA_POLICY also counts as a word of its own.
 * @param {string} text
 */
function split(text) {
  let plain = text.toLowerCase();
  for (const [word, others] of SYNONYMS) plain = plain.replace(others, word);
  return [...(plain.match(/[a-z0-9]+/g) ?? []), ...(plain.match(/[a-z0-9]+([-_.][a-z0-9]+)+/g) ?? [])];
}

/** @param {string} word */
function toTerm(word) {
  return FILLERS.has(word) ? null : stem(word);
}

/**
 * Returns a phrase in the form that it shares with its synonyms and inflections.
 * @param {string} phrase
 */
function normalize(phrase) {
  return split(phrase.replaceAll("-", " ")).map(toTerm).filter(Boolean).join(" ");
}

/** @param {string} html */
function stripTags(html) {
  return html.replace(/<[^>]*>|&\w+;/g, (markup) => " ".repeat(markup.length));
}

/** Groups the sections into pages, and indexes those. */
async function setUp() {
  const libraries = ["./minisearch.js", "./stemmer.js"].map((name) => import(name));
  const [{ default: MiniSearch }, { stemmer }] = await Promise.all(libraries);
  stem = stemmer;
  /** @type {Map<string, Page>} */
  const byPath = new Map();
  sections.forEach((section, number) => {
    const [path] = section.location.split("#");
    const [title, text] = [stripTags(section.title), stripTags(section.text)];
    let page = byPath.get(path);
    if (page) {
      page.headings += `\n${title}`;
    } else {
      const introduction = stripTags(section.text.split("</p>")[0]);
      const { weight, keywords } = section;
      page = { id: byPath.size, sections: [], weight, keywords, title, introduction, headings: "", text: "" };
      byPath.set(path, page);
    }
    page.sections.push(number);
    page.text += `\n${text}`;
  });
  pages = [...byPath.values()];
  index = new MiniSearch({ fields: Object.keys(FIELD_BOOSTS), tokenize: split, processTerm: toTerm });
  index.addAll(pages);
}

/**
 * Returns the places in some HTML whose words are among the terms, as Zensical's box expects them.
 * @param {string} html
 * @param {Set<string>} terms
 */
function findRanges(html, terms) {
  return [...stripTags(html).matchAll(/[a-z0-9]+/gi)]
    .map(({ 0: word, index: start }) => ({ start, end: start + word.length, value: word.length, word }))
    .filter(({ word }) => split(word).some((part) => terms.has(stem(part))));
}

/**
 * Returns how well a section answers a question: by the terms in its heading, then in its text.
 * @param {Section} section
 * @param {Set<string>} terms
 */
function rate(section, terms) {
  const count = (/** @type {string} */ html) =>
    new Set(split(stripTags(html)).map(stem).filter((term) => terms.has(term))).size;
  return 2 * count(section.title) + count(`${section.title} ${section.text}`);
}

/**
 * Returns how many pages have a term.
 * @param {string} term
 * @returns {number}
 */
function countPages(term) {
  return index.search(term, { tokenize: (/** @type {string} */ same) => [same], processTerm: String }).length;
}

/**
 * Returns the best section of each page that fits a question, the best page first.
 * @param {string} question
 */
function answer(question) {
  /** A word that the manual lacks may be half typed, or mistyped. */
  const isUnknown = (/** @type {string} */ term) => !countPages(term);
  const name = /^[a-z0-9]+([_.][a-z0-9]+)+$/.exec(question.trim().toLowerCase())?.[0] ?? "";
  /** @type {Hit[]} */
  const hits = index.search(SYMPTOM.test(question) ? `${question} troubleshooting` : question, {
    // Somebody who types only a name, such as one.vm.allocate, does not mean its parts.
    tokenize: (/** @type {string} */ text) => (countPages(stem(name)) ? [name] : split(text)),
    boost: FIELD_BOOSTS,
    boostDocument: (/** @type {number} */ id) => pages[id].weight,
    // MiniSearch judges how rare a word is in each field alone, and most words are rare in titles.
    boostTerm: (/** @type {string} */ term) => Math.log(1 + pages.length / (countPages(term) || 1)),
    prefix: isUnknown,
    fuzzy: (/** @type {string} */ term) => term.length > 4 && isUnknown(term) && 0.2,
  });
  const asked = new Set(question.toLowerCase().match(/[a-z0-9]+/g)?.filter(toTerm)).size || 1;
  const phrase = normalize(question);
  for (const hit of hits) {
    const inTitle = Object.values(hit.match).filter((fields) => fields.includes("title")).length;
    hit.score *= 1 + Math.min(1, inTitle / asked) ** 2;
    const { weight, keywords } = pages[hit.id];
    if (weight === 1 && keywords.split(",").map(normalize).includes(phrase)) hit.score *= KEYWORD_BOOST;
  }
  hits.sort((first, second) => second.score - first.score);
  return hits.slice(0, RESULTS_MAX).map((hit) => {
    const terms = new Set(hit.terms);
    const candidates = pages[hit.id].sections;
    const ratings = candidates.map((number) => rate(sections[number], terms));
    const id = candidates[ratings.indexOf(Math.max(...ratings))];
    const matches = /** @type {const} */ (["title", "text"]).map((field) => ({
      field,
      value: { highlight: { ranges: findRanges(sections[id][field], terms) } },
    }));
    return { id, matches };
  });
}

self.onmessage = async ({ data: { type, data } }) => {
  try {
    if (type === SETUP) {
      sections = data.items;
      await setUp();
      self.postMessage({ type: READY });
    } else if (type === QUERY) {
      const items = answer(typeof data.input === "string" ? data.input : "");
      self.postMessage({ type: RESULT, data: { items, pagination: { total: items.length } } });
    }
  } catch (error) {
    self.postMessage({ type: FAILED });
    throw error;
  }
};
