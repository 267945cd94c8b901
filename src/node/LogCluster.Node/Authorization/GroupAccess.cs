using LogCluster.Core;
using LogCluster.Core.Security;

namespace LogCluster.Node.Authorization;

/// <summary>
/// The permissions that group operations require, for every protocol and tool (docs/internals/access.md#services). Each check returns null
/// if the operation is allowed, and otherwise GROUP_AUTHORIZATION_FAILED or the error of <see cref="Access.CheckTopic"/>.
/// </summary>
public static class GroupAccess
{
    /// <summary>Checks the permission to act as a member: READ on the group, and DESCRIBE on each subscribed topic.</summary>
    public static Fault? CheckGroupMember(this Access access, string groupId, IEnumerable<string>? topics = null) =>
        access.Check(AclOperation.Read, Resource.Group(groupId)) ?? (topics is null ? null : CheckSubscription(access, topics));

    /// <summary>Checks the permission to commit or reset offsets. Each topic also requires <see cref="CheckOffsetChange"/>.</summary>
    public static Fault? CheckGroupCommit(this Access access, string groupId) => access.Check(AclOperation.Read, Resource.Group(groupId));

    /// <summary>Checks the permission to read a group's coordinator, members and offsets.</summary>
    public static Fault? CheckGroupDescription(this Access access, string groupId) =>
        access.Check(AclOperation.Describe, Resource.Group(groupId));

    /// <summary>Checks the permission to delete a group or its offsets.</summary>
    public static Fault? CheckGroupDeletion(this Access access, string groupId) =>
        access.Check(AclOperation.Delete, Resource.Group(groupId));

    /// <summary>Checks the topic permission to commit or delete an offset.</summary>
    public static Fault? CheckOffsetChange(this Access access, string? topic, bool byId = false, Uuid topicId = default) =>
        access.CheckTopic(AclOperation.Read, byId, topicId, topic);

    /// <summary>Checks the topic permission to read a committed offset.</summary>
    public static Fault? CheckOffsetFetch(this Access access, string? topic, bool byId = false, Uuid topicId = default) =>
        access.CheckTopic(AclOperation.Describe, byId, topicId, topic);

    /// <summary>Checks that a group description reveals no topic that the caller may not describe. A denial is not audited.</summary>
    public static Fault? CheckGroupTopics(this Access access, IEnumerable<string> topics) =>
        access.IsUnlimited
        || topics.Distinct(StringComparer.Ordinal).All(topic => access.Allows(AclOperation.Describe, Resource.Topic(topic)))
            ? null
            : new(ErrorCode.TopicAuthorizationFailed, "The group has described topic(s) that the client is not authorized to describe.");

    /// <summary>Returns whether group lists show every group to the caller.</summary>
    public static bool ListsAllGroups(this Access access) => access.Allows(AclOperation.Describe, Resource.Cluster);

    /// <summary>Returns whether group lists show this group to the caller.</summary>
    public static bool ListsGroup(this Access access, string groupId) =>
        access.Allows(AclOperation.Describe, Resource.Group(groupId)) || access.ListsAllGroups();

    private static Fault? CheckSubscription(Access access, IEnumerable<string> topics) =>
        topics.Select(topic => access.Check(AclOperation.Describe, Resource.Topic(topic))).FirstOrDefault(fault => fault is not null);
}
