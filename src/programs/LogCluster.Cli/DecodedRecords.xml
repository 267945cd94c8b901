<linker>
  <!-- MessageJson shows these messages by reflection, so the native program must keep their properties. -->
  <assembly fullname="LogCluster.Protocol">
    <namespace fullname="LogCluster.Protocol.ControlRecords" />
    <namespace fullname="LogCluster.Protocol.GroupRecords" />
    <namespace fullname="LogCluster.Protocol.MetadataRecords" />
    <type fullname="LogCluster.Protocol.Shared/Feature" />
    <type fullname="LogCluster.Protocol.Shared/Listener" />
    <type fullname="LogCluster.Protocol.Shared/VoterListener" />
    <type fullname="LogCluster.Protocol.TransactionLogKey" />
    <type fullname="LogCluster.Protocol.TransactionLogValue" />
    <type fullname="LogCluster.Protocol.TransactionLogValue/PartitionsSchema" />
  </assembly>
</linker>
