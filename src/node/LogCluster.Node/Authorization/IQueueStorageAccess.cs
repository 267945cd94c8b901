using LogCluster.Core.Security;

namespace LogCluster.Node.Authorization;

/// <summary>Extends RabbitMQ permissions on a queue to the topic and group that store it. Thread-safe.</summary>
public interface IQueueStorageAccess
{
    /// <summary>Returns whether a RabbitMQ permission grants an operation that no ACL allows or denies.</summary>
    bool Permits(Caller caller, AclOperation operation, Resource resource);
}
