using LogCluster.Core;
using LogCluster.DeliveryEngine.Shipping;

namespace LogCluster.Simulation.Queues;

/// <summary>The bugs that can be injected into the shipper, for queues and for exchanges.</summary>
internal static class InjectedShippingBugs
{
    public sealed class ForgetsSequences : ShippingFailpoints
    {
        public override bool RepeatsSequences => false;
    }

    public sealed class NeverSplits : ShippingFailpoints
    {
        public override bool GivesBack(ErrorCode result) => false;
    }

    public sealed class NeverCompresses : ShippingFailpoints
    {
        public override bool Compresses => false;
    }

    public sealed class TakesErrorsForDeliveries : ShippingFailpoints
    {
        public override bool IsDelivered(ErrorCode result) => true;
    }
}
