# The programs in this directory use the current API. These commands give them the names of release 0.12.0,
# when .ci/build-release builds them with that release.
s/cassandra\.Open\(/cassandra.OpenFull(/g
s/cassandra\.Store/cassandra.Full/g
s/\(driver\.Inbox\)\.Messages/(driver.Reminders).Messages/g
s|^(\t)"github.com/troupe-go/troupe/store/driver"|\1driver "github.com/troupe-go/troupe/store"|
s/driver\.TypeID/driver.Ring/g
s/(driver\.|\.)Ownership/\1Tenure/g
s/Ownership:/Tenure:/g
