using LogCluster.Core.Security;

namespace LogCluster.Node.Authorization;

/// <summary>Applies a queue's RabbitMQ permissions to its backing topic and group. Thread-safe.</summary>
public interface IQueueStorageAccess
{
    /// <summary>Returns whether a RabbitMQ permission grants an operation that no ACL allows or denies.</summary>
    bool Permits(Caller caller, AclOperation operation, Resource resource);
}
