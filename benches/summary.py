"""The short table that stands in the README. plan.py chooses its rows before they are measured, and a row with a caveat says so."""

from page import Page
from plan import HEADLINES, PRICES_OF_SYNCING, ROUND_TRIP_MS, Headline
from tables import Row, markdown_table, median, number

# By the caveats of tables.py: the mark of a row, and its footnote.
MARKS = {"short of cores": ("†", "Short of cores."), "JVM not warm": ("‡", "Kafka not fully warm."), "CPU steal": ("§", "CPU steal.")}


def compared(page: Page) -> dict[Headline, Row]:
    """The headline rows that were measured for Dohle and for Kafka."""
    rows = {headline: page.find(headline.key) for headline in (*HEADLINES, *PRICES_OF_SYNCING)}
    return {headline: row for headline, row in rows.items() if row and row.ratio("kafka")}


def advantage(row: Row) -> float:
    """How many times better Dohle is. Below 1, Kafka wins."""
    return row.ratio("kafka") ** (1 if row.more_is_better else -1)


def winner(row: Row) -> str:
    lead = max(advantage(row), 1 / advantage(row))
    if round(lead, 1) == 1:
        return "neither"
    return f"{'Dohle' if advantage(row) > 1 else 'Kafka'}, {lead:.{1 if lead < 10 else 0}f} times"


def shown(page: Page) -> dict[Headline, Row]:
    rows = compared(page)
    kafka_wins = [headline for headline in PRICES_OF_SYNCING if headline in rows and winner(rows[headline]).startswith("Kafka")]
    return {headline: row for headline, row in rows.items() if headline in (*HEADLINES, *kafka_wins[:1])}


def cells(headline: Headline, row: Row) -> list[str]:
    marks = "".join(mark for caveat, (mark, _) in MARKS.items() if caveat in row.caveats())
    values = [f"{number(median(row.values[name]))} {row.unit}" for name in ("dohle", "kafka")]
    return [f"{headline.label} {marks}".strip(), *values, winner(row)]


def figures(page: Page) -> str:
    rows = shown(page)
    cores = " or ".join(sorted({str(page.run_of(row)["cores"]) for row in rows.values()}))
    conditions = (
        f"Default durability: Dohle syncs, Kafka does not. Three replicas {ROUND_TRIP_MS} ms apart, `acks=all`, records of 1 KiB. "
        f"Brokers and Java clients share {cores} cores."
    )
    table = markdown_table(["Load", "Dohle", "Kafka", "Better"], [cells(*each) for each in rows.items()])
    notes = " ".join(" ".join(note) for caveat, note in MARKS.items() if any(caveat in row.caveats() for row in rows.values()))
    return "\n\n".join(filter(None, [conditions, table, notes])) + "\n"
