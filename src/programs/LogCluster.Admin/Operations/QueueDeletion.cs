using LogCluster.Admin.Amqp;
using LogCluster.Admin.Queues;

namespace LogCluster.Admin.Operations;

/// <summary>Deletes a declared queue with its messages, or a share group without its topics.</summary>
public sealed class QueueDeletion(AdminClient admin, QueueInfo queue)
{
    /// <summary>Returns the warnings for the deletion. Rejects a share group that has members.</summary>
    public IReadOnlyList<PlanWarning> Plan()
    {
        var figures = queue.Figures;
        if (queue.IsDeclared)
            return [new PlanWarning.QueueDeleted(queue.Name, figures.Ready + figures.Unacknowledged, figures.Consumers ?? 0)];
        queue.Diagnosed?.Description.RequireInactive();
        return [new PlanWarning.ShareGroupDeleted(queue.Name, queue.Topics)];
    }

    /// <summary>Deletes the queue.</summary>
    /// <param name="force">Whether to discard the dead letters that wait at an operator's length limit.</param>
    public Task ApplyAsync(bool force = false) =>
        queue.IsDeclared
            ? new ManagementClient(admin.Cluster).DeleteAsync(queue.Vhost, queue.Name, force)
            : admin.Groups.DeleteAsync(queue.Name);
}
