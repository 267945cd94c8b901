using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>Sends the check-backs of managed exchanges directly to producers, instead of to a check topic. Thread-safe.</summary>
public interface ICheckBackSender
{
    /// <summary>Starts one check-back. It must neither block nor retain the message. The exchange repeats a lost check-back.</summary>
    void Send(string exchange, ExchangeMessage message);
}
