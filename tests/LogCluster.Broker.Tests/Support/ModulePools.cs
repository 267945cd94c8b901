using LogCluster.Core.Buffers;
using LogCluster.Node.Runtime;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Finds the memory pools of modules by their metric labels.</summary>
internal static class ModulePools
{
    extension(NodeBudgets budgets)
    {
        public MemoryBudget Queues => Find(budgets, "queues");

        public MemoryBudget Downloads => Find(budgets, "downloads from the bucket");

        public MemoryBudget AmqpPublishes => Find(budgets, "AMQP publishes");

        public MemoryBudget AmqpTransfers => Find(budgets, "AMQP 1.0 transfers");

        public MemoryBudget AmqpBatches => Find(budgets, "AMQP batches");

        public MemoryBudget AmqpDeliveries => Find(budgets, "AMQP deliveries");

        public MemoryBudget AmqpTemporary => Find(budgets, "AMQP temporary queues");

        public MemoryBudget AmqpObjects => Find(budgets, "AMQP objects");
    }

    private static MemoryBudget Find(NodeBudgets budgets, string name) => budgets.All.Single(pool => pool.Name == name);
}
