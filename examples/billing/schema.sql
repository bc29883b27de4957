-- The service's own table, which its own migrations create.
CREATE TABLE customers (
	name        text    PRIMARY KEY,
	token       text    NOT NULL UNIQUE,
	subscribed  boolean NOT NULL DEFAULT false,
	months_paid integer NOT NULL DEFAULT 0,
	imported    boolean NOT NULL DEFAULT false
);
