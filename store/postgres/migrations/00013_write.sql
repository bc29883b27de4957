-- This version added only functions that a later version drops, so nothing is left to do.
SELECT;
