# The programs in this directory use the current API. These commands give them the names of release 0.12.0,
# when .ci/build-release builds them with that release.
s/cassandra\.Open\(/cassandra.OpenFull(/g
s/cassandra\.Store/cassandra.Full/g
s/\(store\.Inbox\)\.Messages/(store.Reminders).Messages/g
