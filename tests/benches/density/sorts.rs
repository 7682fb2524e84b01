//! The sorts of program under test. Each one uses its imports to compute a result from the number `n` in the request.

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Language {
    Python,
    JavaScript,
    Shell,
}

#[derive(Clone, Copy)]
pub(crate) struct Sort {
    pub(crate) language: Language,
    pub(crate) imports: &'static str,
    pub(crate) expression: &'static str,
    /// Computes the same result as `expression`.
    pub(crate) expected: fn(u64) -> u64,
}

const fn python(imports: &'static str, expression: &'static str, expected: fn(u64) -> u64) -> Sort {
    Sort {
        language: Language::Python,
        imports,
        expression,
        expected,
    }
}

pub(crate) const EMPTY: Sort = python("", "n", |n| n);

pub(crate) const PLAIN_PYTHON: &[Sort] = &[EMPTY, python("", "sum(n * i for i in range(100))", |n| 4950 * n)];

/// These prepare requests without sending them.
pub(crate) const REQUESTS: &[Sort] = &[
    python(
        "import requests",
        "requests.Request('GET', 'http://localhost/', params={'n': n + 1}).prepare().url.split('=')[1]",
        |n| n + 1,
    ),
    python(
        "import json\nfrom requests import Request, Session",
        "json.loads(Session().prepare_request(Request('PUT', 'http://localhost/', json=[2 * n])).body)[0]",
        |n| 2 * n,
    ),
];

pub(crate) const NUMPY: &[Sort] = &[
    python("import numpy as np", "(np.arange(10) * n).sum()", |n| 45 * n),
    python(
        "import math, numpy",
        "math.floor(numpy.linalg.norm([3 * n, 4 * n]) + 0.5)",
        |n| 5 * n,
    ),
];

pub(crate) const STANDARD: &[Sort] = &[
    python(
        "import json, re",
        "re.search('[0-9]+', json.dumps({'n': n + 2}))[0]",
        |n| n + 2,
    ),
    python(
        "import random\nfrom datetime import timedelta",
        "timedelta(weeks=max(random.sample([0, 1, n], 3))).days",
        |n| 7 * n,
    ),
    python(
        "import decimal, statistics",
        "statistics.mean(map(decimal.Decimal, [n, 5 * n]))",
        |n| 3 * n,
    ),
    python(
        "import collections, csv",
        "collections.Counter(next(csv.reader([f'0,{n},{n}']))).most_common(1)[0][0]",
        |n| n,
    ),
    python(
        "import sqlite3",
        "sqlite3.connect(':memory:').execute('select 6 * ?', [n]).fetchone()[0]",
        |n| 6 * n,
    ),
    python(
        "import base64, hashlib",
        "n + len(base64.b64encode(hashlib.sha256(b'%d' % n).digest()))",
        |n| n + 44,
    ),
    python(
        "from pathlib import Path\nfrom urllib.parse import urlparse",
        "Path(urlparse(f'file:///pages/{n}.html').path).stem",
        |n| n,
    ),
    python(
        "import uuid\nimport xml.etree.ElementTree as tree",
        "uuid.UUID(tree.fromstring(f'<id>{n:032x}</id>').text).int",
        |n| n,
    ),
];

pub(crate) const JAVASCRIPT: &[Sort] = &[
    Sort {
        language: Language::JavaScript,
        imports: "",
        expression: "JSON.parse(JSON.stringify([n, n, 1])).reduce((a, b) => a + b)",
        expected: |n| 2 * n + 1,
    },
    Sort {
        language: Language::JavaScript,
        imports: "const { createHash } = require('node:crypto');",
        expression: "n + createHash('sha256').update(String(n)).digest('hex').length",
        expected: |n| n + 64,
    },
];

pub(crate) const SHELL: &[Sort] = &[
    Sort {
        language: Language::Shell,
        imports: "",
        expression: "$((n * 4))",
        expected: |n| 4 * n,
    },
    Sort {
        language: Language::Shell,
        imports: "",
        expression: "$(echo ${n}x | tr x 0)",
        expected: |n| 10 * n,
    },
];
