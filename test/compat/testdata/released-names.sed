# The programs in this directory use the current API. These commands give them the names of release 0.13.0,
# when .ci/build-release builds them with that release. Add one for each name that changes, such as:
#
#	s/entity\.New\(/entity.Old(/g
