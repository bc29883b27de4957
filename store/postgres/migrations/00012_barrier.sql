-- Setting this sequence makes a transaction wait for the synchronous standbys even if it changes
-- nothing else. Unlike a row, it takes no lock and leaves no dead version. Its value has no meaning.
CREATE SEQUENCE journal_barrier;
GRANT UPDATE ON SEQUENCE journal_barrier TO PUBLIC;
